// Unique texts in the data, and the search for them in the files of the nodes.
import { randomBytes } from 'node:crypto';
import { readdir, readFile, stat } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { contentsOf } from '../../tools/launcher/folder-search';
import type { ClusterNode } from '../launcher/cluster-node';

const SIGN = '~';
const PIECES = 4;
const PIECE_LENGTH = 9;
/** A search reads all files, so requests wait this long for others that can share it. */
const GATHER_MS = 5_000;
/** A node can move data to a new file during a search. */
const CONTROL_SEARCHES = 3;

/** Returns random text, which the nodes store without compression in values of up to 32 KiB. */
export const filler = (length: number): string => randomBytes(length).toString('base64url').slice(0, length);

/**
 * Returns a marker of several random pieces, any of which reveals it. One piece isn't enough: a table stores a key
 * without the beginning that it shares with the previous one.
 */
export const newMarker = (): string =>
  Array.from({ length: PIECES }, () => SIGN + filler(PIECE_LENGTH - 1)).join('');

const piecesOf = (marker: string): readonly string[] =>
  Array.from({ length: PIECES }, (_, at) => marker.slice(at * PIECE_LENGTH, (at + 1) * PIECE_LENGTH));

/** Markers by the descriptions of their places. */
export type Markers = Readonly<Record<string, string>>;
/** The files of one node, by the pieces that they contain. */
type Findings = ReadonlyMap<string, string>;

/** Searches the data folders of all nodes, for any number of markers in one pass. */
export class MarkerSearch {
  private next: { readonly pieces: Set<string>; readonly findings: Promise<readonly Findings[]> } | undefined;
  private previous: Promise<unknown> = Promise.resolve();

  constructor(private readonly nodes: readonly ClusterNode[]) {}

  /** Describes the problem if a file has an erased marker, or if the same search misses a kept one on any node. */
  async problem(erased: Markers, kept: Markers): Promise<string | undefined> {
    let missed = this.nodes.flatMap((node, at) =>
      Object.entries(kept).map(([place, marker]) => ({ node, at, place, marker })),
    );
    for (let search = 1; search <= CONTROL_SEARCHES; search++) {
      const findings = await this.find([...Object.values(erased), ...Object.values(kept)]);
      const fileWith = (marker: string, at: number): string | undefined =>
        piecesOf(marker)
          .map((piece) => findings[at]!.get(piece))
          .find(Boolean);
      for (const [place, marker] of Object.entries(erased)) {
        const files = this.nodes.flatMap((_, at) => fileWith(marker, at) ?? []);
        if (files.length > 0) return `${place} (${marker}) is in ${files.join(', ')} after its receipt`;
      }
      missed = missed.filter(({ marker, at }) => fileWith(marker, at) === undefined);
      if (missed.length === 0) return undefined;
    }
    const places = missed.map(({ node, place }) => `${place} on ${node.name}`);
    return `the search does not find data that was not erased: ${places.join(', ')}`;
  }

  /** Joins the next search, which begins after this call. */
  private find(markers: readonly string[]): Promise<readonly Findings[]> {
    if (this.next === undefined) {
      const pieces = new Set<string>();
      const findings = Promise.allSettled([this.previous, delay(GATHER_MS)]).then(() => {
        this.next = undefined;
        return Promise.all(this.nodes.map(({ dataDir }) => findPieces(dataDir, pieces)));
      });
      this.next = { pieces, findings };
      this.previous = findings;
    }
    for (const piece of markers.flatMap(piecesOf)) this.next.pieces.add(piece);
    return this.next.findings;
  }
}

async function findPieces(dataDir: string, pieces: ReadonlySet<string>): Promise<Findings> {
  const findings = new Map<string, string>();
  const seen = new Set<string>();
  const visit = async (file: string): Promise<void> => {
    const stats = await stat(file);
    if (stats.isDirectory()) {
      for (const name of await readdir(file)) await visit(path.join(file, name)).catch(unlessDeleted);
      return;
    }
    // Snapshots share most of their files with the state. A new file can get the number of a deleted one.
    const identity = `${stats.ino} ${stats.birthtimeMs}`;
    if (!stats.isFile() || seen.has(identity)) return;
    const content = await readFile(file);
    seen.add(identity);
    for (const bytes of contentsOf(content)) {
      for (let at = bytes.indexOf(SIGN); at >= 0; at = bytes.indexOf(SIGN, at + 1)) {
        const piece = bytes.toString('latin1', at, at + PIECE_LENGTH);
        if (pieces.has(piece)) findings.set(piece, file);
      }
    }
  };
  await visit(dataDir);
  return findings;
}

function unlessDeleted(error: NodeJS.ErrnoException): void {
  if (error.code !== 'ENOENT') throw error;
}
