// The files of one index; see FORMAT.md.
import { randomUUID } from 'node:crypto';
import * as fs from 'node:fs';
import { basename, join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { gunzipSync, gzipSync } from 'node:zlib';
import { spaceOfSync } from '#volume';
import type { ColumnCache } from './column-cache';
import { type Layout, Segment } from './segment';

/** Raise it with any change of the files, of the splitting into words or of the vectors' codes. */
const FORMAT = 2;
const MANIFEST = 'manifest';

interface Manifest<State> {
  readonly format: number;
  readonly state: State;
  readonly segments: readonly { file: string; live: Uint8Array; weight: number; layout: Layout }[];
}

/** A segment would take the room that the node keeps for writes and for other copies. */
export class NoRoomForSegment extends Error {
  constructor(readonly bytes: number) {
    super('the disk is nearly full');
  }
}

export class IndexFolder<State> {
  /**
   * Without `isDurable`, the files have no names, and vanish when they are closed or the process ends. A node without a
   * replica needs that, because erasures don't wait for it.
   */
  constructor(
    readonly path: string,
    private readonly isDurable: boolean,
    private readonly cache: ColumnCache,
    private readonly keptBytes: () => number,
  ) {}

  /** Returns `undefined` for another format. Throws if a file is missing, or if the manifest is corrupt. */
  open(): { readonly state: State; readonly segments: readonly Segment[] } | undefined {
    const manifest = deserialize(gunzipSync(fs.readFileSync(join(this.path, MANIFEST)))) as Manifest<State>;
    if (manifest.format !== FORMAT) return undefined;
    for (const { file } of manifest.segments) fs.accessSync(join(this.path, file), fs.constants.R_OK);
    const segments = manifest.segments.map(({ file, live, weight, layout }) => {
      const path = join(this.path, file);
      return new Segment(live, weight, {
        path,
        layout,
        descriptor: fs.openSync(path, 'r'),
        cache: this.cache,
      });
    });
    this.keepOnly(segments);
    return { state: manifest.state, segments };
  }

  /** Writes the new segments and the manifest, and deletes the files of all other segments. */
  save(state: State, segments: readonly Segment[]): void {
    fs.mkdirSync(this.path, { recursive: true, mode: 0o700 });
    try {
      for (const segment of segments) if (segment.file === undefined) this.write(segment);
    } finally {
      if (!this.isDurable) this.delete();
    }
    if (!this.isDurable) return;
    const manifest: Manifest<State> = {
      format: FORMAT,
      state,
      segments: segments.map(({ file, live, weight }) => ({
        file: basename(file!.path),
        live,
        weight,
        layout: file!.layout,
      })),
    };
    const path = join(this.path, MANIFEST);
    fs.writeFileSync(`${path}.new`, gzipSync(serialize(manifest), { level: 1 }));
    fs.renameSync(`${path}.new`, path);
    this.keepOnly(segments);
  }

  delete(): void {
    fs.rmSync(this.path, { recursive: true, force: true });
  }

  private write(segment: Segment): void {
    if (spaceOfSync(this.path).freeBytes < this.keptBytes() + segment.unwrittenBytes)
      throw new NoRoomForSegment(segment.unwrittenBytes);
    segment.write(join(this.path, `${randomUUID()}.segment`), this.cache);
  }

  private keepOnly(segments: readonly Segment[]): void {
    const kept = new Set(segments.map(({ file }) => basename(file!.path)));
    const written = fs
      .readdirSync(this.path)
      .filter((name) => name.endsWith('.segment') || name === `${MANIFEST}.new`);
    for (const name of written) if (!kept.has(name)) fs.rmSync(join(this.path, name));
  }
}

/** Makes deletions in a folder durable. */
export function syncFolder(path: string): void {
  if (!fs.existsSync(path)) return;
  const descriptor = fs.openSync(path, 'r');
  try {
    fs.fsyncSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}
