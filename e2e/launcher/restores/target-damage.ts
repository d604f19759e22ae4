import { existsSync, mkdirSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';

export const DAMAGE_KINDS = ['delete', 'cut', 'add'] as const;

export interface Damage {
  readonly kind: (typeof DAMAGE_KINDS)[number];
  /** The path of the file, relative to the target. */
  readonly key: string;
  readonly undo: () => void;
}

/** Files that others leave in a folder, relative to the folder of an object. */
const STRAY_NAMES = ['.DS_Store', 'notes.tmp', 'README', '@eaDir/thumbnail'];

/** Returns the files below a folder, as sorted relative paths. */
export const filesBelow = (folder: string): readonly string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((key) => statSync(path.join(folder, key), { throwIfNoEntry: false })?.isFile())
    .sort();

/** Deletes or cuts a file of a target, or adds a stray file next to it. `below(n)` draws a number below `n`. */
export function damage(
  folder: string,
  kind: Damage['kind'],
  key: string,
  below: (n: number) => number,
): Damage {
  const stray = path.join(path.dirname(key), STRAY_NAMES[below(STRAY_NAMES.length)] ?? '');
  const file = path.join(folder, kind === 'add' ? stray : key);
  const before = existsSync(file) ? readFileSync(file) : undefined;
  const write = (bytes: Uint8Array | undefined): void => {
    mkdirSync(path.dirname(file), { recursive: true });
    if (bytes === undefined) rmSync(file, { force: true });
    else writeFileSync(file, bytes);
  };
  if (kind === 'delete') write(undefined);
  // The last byte of a checkpoint is only a line break.
  if (kind === 'cut') write(before?.subarray(0, below(Math.max(1, before.length - 1))));
  if (kind === 'add') write(Buffer.from('not a part of the backup'));
  return { kind, key: path.relative(folder, file), undo: () => write(before) };
}
