import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { StateStore } from '#replication';
import { type StateReader, Table } from '#state-machine';
import type { Row } from '../src/derived-scan';
import { ALL_ROWS } from '../src/values/shared-copy';

export const VALUE_BYTES = 20_000;

export const numbers = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, at) => from + at);

export const keyOf = (number: number): Uint8Array => Uint8Array.of(Table.changes, number >> 8, number & 0xff);

/** A value that doesn't compress, so a search of the files finds it. */
export const valueOf = (number: number, bytes = VALUE_BYTES): Uint8Array =>
  createHash('shake256', { outputLength: bytes }).update(`${number}`).digest();

export const rowsOf = (some: readonly number[]): Row[] =>
  some.map((number) => [keyOf(number), valueOf(number)]);

export async function until(isDone: () => boolean): Promise<void> {
  while (!isDone()) await setTimeout(10);
}

/** Writes rows, and waits until their values are in files. */
export async function putAll(store: StateStore, some: readonly number[]): Promise<void> {
  const { tables } = store as StateStore & { tables: StateReader };
  for (let at = 0; at < some.length; at += 50) {
    const puts = rowsOf(some.slice(at, at + 50));
    store.write({ puts, deletes: [] });
    await until(() => puts.every(([key]) => tables.get(key)?.length !== VALUE_BYTES));
  }
}

/** Returns the numbers of the rows, with -1 for a wrong value. */
export function numbersIn(source: StateReader | Iterable<Row>): number[] {
  return Array.from('scan' in source ? source.scan(ALL_ROWS) : source, ([key, value]) => {
    const number = Buffer.from(key).readUInt16BE(1);
    return Buffer.compare(value, valueOf(number)) === 0 ? number : -1;
  });
}

export function filesIn(folder: string, pattern = /./): string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .map((name) => join(folder, name))
    .filter((path) => pattern.test(path) && statSync(path, { throwIfNoEntry: false })?.isFile());
}

/** Counts each file once, however many links it has. */
export function bytesIn(folder: string, pattern?: RegExp): number {
  const all = filesIn(folder, pattern).flatMap((path) => statSync(path, { throwIfNoEntry: false }) ?? []);
  return [...new Map(all.map(({ ino, size }) => [ino, size])).values()].reduce((sum, size) => sum + size, 0);
}

/** Returns those of the rows whose value begins or ends in some file. */
export function foundIn(folder: string, some: readonly number[]): number[] {
  const bytes = Buffer.concat(filesIn(folder).map((path) => readFileSync(path)));
  const has = (piece: Uint8Array): boolean => bytes.includes(Buffer.from(piece));
  return some.filter((number) => has(valueOf(number).subarray(0, 8)) || has(valueOf(number).subarray(-8)));
}
