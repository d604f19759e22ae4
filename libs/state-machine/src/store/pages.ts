import { joinKey } from './keys';
import type { KeyRange, StateReader } from './state-reader';
import { ROW_BYTES, STEP_BYTES } from './steps';

type Row = readonly [key: Uint8Array, value: Uint8Array];

/** Reads many rows in one scan, because separate reads would be slow. No scan is open while the caller has a row. */
export function* inPages(rows: StateReader, { gte, lt }: KeyRange): Generator<Row> {
  for (let from: Uint8Array | undefined = gte; from;) {
    const page: Row[] = [];
    let bytes = 0;
    for (const row of rows.scan({ gte: from, lt })) {
      page.push(row);
      bytes += ROW_BYTES + row[1].length;
      if (bytes >= STEP_BYTES) break;
    }
    from = bytes >= STEP_BYTES ? joinKey((page.at(-1) as Row)[0], Uint8Array.of(0)) : undefined;
    yield* page;
  }
}
