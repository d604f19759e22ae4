type Row = readonly [key: Uint8Array, value: Uint8Array];

const PIECE_ROWS = 512;
const PIECE_BYTES = 1_048_576;

/** Splits rows into pieces that can be copied without a break. The last piece may be empty. */
export function* rowPieces(rows: Iterable<Row>): Generator<readonly Row[], void, void> {
  const scan = rows[Symbol.iterator]();
  const piece: Row[] = [];
  let bytes = 0;
  try {
    for (let row = scan.next(); row.done !== true; row = scan.next()) {
      piece.push(row.value);
      bytes += row.value[1].length;
      if (piece.length < PIECE_ROWS && bytes < PIECE_BYTES) continue;
      yield piece.splice(0);
      bytes = 0;
    }
  } finally {
    // `for…of` would leave the scan open after a corrupt row.
    scan.return?.();
  }
  yield piece;
}
