// The two loops that scan the codes of vectors. JavaScript has no SIMD, and takes ten times as long for them.
// WebAssembly needs no native build.
import { LIMITS } from '#contracts';

/** Rows per call. */
export const ROWS = 64;
/** The multiple to which the length of vectors is padded with zeros, and the rows in a block of signs. */
export const LANES = 16;
/** The largest value in a table. The sum of one for each four of 4,096 dimensions fits into 16 bits. */
export const TABLE_STEPS = 63;

/** Layout of the module's memory: the query at 0, then the tables, the results, and the rows. */
const TABLES_AT = 2 * LIMITS.vectorDimensions;
const RESULTS_AT = TABLES_AT + 4 * LIMITS.vectorDimensions;
const ROWS_AT = RESULTS_AT + 4 * ROWS;
const PAGES = Math.ceil((ROWS_AT + ROWS * LIMITS.vectorDimensions) / 65_536);

const SOURCE = `(module
  (memory (export "memory") ${PAGES})
  (func (export "multiply") (param $queryBytes i32) (param $end i32)
    (local $row i32) (local $query i32) (local $result i32) (local $sums v128)
    (loop $rows
      (local.set $sums (v128.const i32x4 0 0 0 0))
      (local.set $query (i32.const 0))
      (loop $lanes
        (local.set $sums (i32x4.add (local.get $sums) (i32x4.add
          (i32x4.dot_i16x8_s
            (v128.load8x8_s offset=${ROWS_AT} (local.get $row))
            (v128.load (local.get $query)))
          (i32x4.dot_i16x8_s
            (v128.load8x8_s offset=${ROWS_AT + 8} (local.get $row))
            (v128.load offset=16 (local.get $query))))))
        (local.set $row (i32.add (local.get $row) (i32.const ${LANES})))
        (local.set $query (i32.add (local.get $query) (i32.const ${2 * LANES})))
        (br_if $lanes (i32.lt_u (local.get $query) (local.get $queryBytes))))
      (i32.store offset=${RESULTS_AT} (local.get $result) (i32.add
        (i32.add (i32x4.extract_lane 0 (local.get $sums)) (i32x4.extract_lane 1 (local.get $sums)))
        (i32.add (i32x4.extract_lane 2 (local.get $sums)) (i32x4.extract_lane 3 (local.get $sums)))))
      (local.set $result (i32.add (local.get $result) (i32.const 4)))
      (br_if $rows (i32.lt_u (local.get $row) (local.get $end)))))
  (func (export "lookUp") (param $tableBytes i32) (param $end i32)
    (local $at i32) (local $table i32) (local $result i32)
    (local $signs v128) (local $nibble v128) (local $pairs v128) (local $low v128) (local $high v128)
    (local.set $nibble (i8x16.splat (i32.const 15)))
    (loop $blocks
      (local.set $low (v128.const i32x4 0 0 0 0))
      (local.set $high (v128.const i32x4 0 0 0 0))
      (local.set $table (i32.const 0))
      (loop $bytes
        (local.set $signs (v128.load offset=${ROWS_AT} (local.get $at)))
        (local.set $pairs (i8x16.add
          (i8x16.swizzle (v128.load offset=${TABLES_AT} (local.get $table))
            (v128.and (local.get $signs) (local.get $nibble)))
          (i8x16.swizzle (v128.load offset=${TABLES_AT + 16} (local.get $table))
            (v128.and (i16x8.shr_u (local.get $signs) (i32.const 4)) (local.get $nibble)))))
        (local.set $low (i16x8.add (local.get $low) (i16x8.extend_low_i8x16_u (local.get $pairs))))
        (local.set $high (i16x8.add (local.get $high) (i16x8.extend_high_i8x16_u (local.get $pairs))))
        (local.set $at (i32.add (local.get $at) (i32.const ${LANES})))
        (local.set $table (i32.add (local.get $table) (i32.const 32)))
        (br_if $bytes (i32.lt_u (local.get $table) (local.get $tableBytes))))
      (v128.store offset=${RESULTS_AT} (local.get $result) (local.get $low))
      (v128.store offset=${RESULTS_AT + 16} (local.get $result) (local.get $high))
      (local.set $result (i32.add (local.get $result) (i32.const ${2 * LANES})))
      (br_if $blocks (i32.lt_u (local.get $at) (local.get $end))))))`;

type Kernel = (queryBytes: number, rowBytes: number) => void;

/** Node's types don't declare WebAssembly. */
declare const WebAssembly: {
  Module: new (binary: Uint8Array) => object;
  Instance: new (module: object) => {
    exports: { memory: { buffer: ArrayBuffer }; multiply: Kernel; lookUp: Kernel };
  };
};

// eslint-disable-next-line @typescript-eslint/no-require-imports -- TypeScript rejects an import of ESM from CommonJS.
const { default: compile } = require('watr/compile') as { default: (source: string) => Uint8Array };
const { memory, multiply, lookUp } = new WebAssembly.Instance(new WebAssembly.Module(compile(SOURCE)))
  .exports;
const queryView = new Int16Array(memory.buffer);
const rowsView = new Uint8Array(memory.buffer, ROWS_AT);
const products = new Int32Array(memory.buffer, RESULTS_AT, ROWS);
const sums = new Uint16Array(memory.buffer, RESULTS_AT, ROWS);
let loadedQuery: Int16Array | undefined;

/** For each four dimensions, the 16 values that their signs select. {@link tableSums} reads them. */
export const TABLES = new Uint8Array(memory.buffer, TABLES_AT, 4 * LIMITS.vectorDimensions);

/** Multiplies a query with up to {@link ROWS} rows of signed bytes. The result is valid until the next call. */
export function dotProducts(query: Int16Array, rows: Uint8Array): Int32Array {
  if (query !== loadedQuery) queryView.set((loadedQuery = query));
  rowsView.set(rows);
  multiply(query.byteLength, rows.length);
  return products;
}

/**
 * Adds up the values that the signs of up to {@link ROWS} rows select in {@link TABLES}, 16 rows at a time (André,
 * Kermarrec and Le Scouarnec, 2015). The result is valid until the next call.
 */
export function tableSums(width: number, blocks: Uint8Array): Uint16Array {
  rowsView.set(blocks);
  lookUp(4 * width, blocks.length);
  return sums;
}
