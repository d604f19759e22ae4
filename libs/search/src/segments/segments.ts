import { encodeUtf8 } from '#codec';
import type { StoredObject } from '../bodies';
import { Dictionary } from './dictionary';
import { type Content, Draft } from './draft';
import type { Segment } from './segment';

/** Segments of similar weight are merged when there are this many. */
const MERGED_SEGMENTS = 8;
const REMOVAL_BYTES = 150;

/** The rows of an index: segments, and a draft with the changes since the last of them. */
export class Segments {
  private draft: Draft;
  /** The ids whose rows in the segments are outdated. They are looked up together, which reads each segment once. */
  private readonly removed = new Set<string>();

  /** A segment is full at the weight `fullBytes`. */
  constructor(
    private readonly newContent: () => Content,
    private readonly fullBytes: number,
    private all: readonly Segment[] = [],
  ) {
    this.draft = new Draft(newContent());
  }

  get rows(): number {
    return this.all.reduce((sum, { liveRows }) => sum + liveRows, this.draft.rows);
  }

  /** Estimated memory that saving would release. */
  get unwrittenBytes(): number {
    return this.all.reduce((sum, { unwrittenBytes }) => sum + unwrittenBytes, this.draftBytes);
  }

  /** Whether a segment's worth of rows has no file. */
  get isDue(): boolean {
    return (
      this.all.reduce((sum, { file, weight }) => sum + (file ? 0 : weight), this.draftBytes) >= this.fullBytes
    );
  }

  /** Takes ownership of the object. An earlier version must have been removed. */
  add(object: StoredObject): void {
    if (this.draftBytes >= this.fullBytes) this.seal();
    this.draft.add(object);
  }

  remove(id: string): void {
    this.draft.remove(id);
    if (this.all.length > 0) this.removed.add(id);
  }

  /** Returns segments that have all changes. */
  seal(): readonly Segment[] {
    if (this.draftBytes === 0) return this.all;
    const removed = Array.from(this.removed, (id) => encodeUtf8(id));
    for (const segment of removed.length > 0 ? this.all : []) {
      const ids = new Dictionary(segment, 'ids');
      for (const id of removed) for (const row of ids.postingsOf(id)) segment.remove(row);
    }
    this.removed.clear();
    if (this.draft.rows > 0) this.all = [...this.all, this.draft.finish()];
    this.draft = new Draft(this.newContent());
    this.merge(this.all.filter(({ liveRows }) => liveRows === 0));
    this.merge(this.mergeable());
    return this.all;
  }

  /** Rewrites one segment without its removed rows. Returns `false` if none has any. */
  purgeNext(): boolean {
    const segment = this.seal().find(({ liveRows, rows }) => liveRows < rows);
    if (segment !== undefined) this.merge([segment]);
    return segment !== undefined;
  }

  close(): void {
    for (const segment of this.all) segment.release();
    this.all = [];
  }

  private get draftBytes(): number {
    return this.draft.bytes + REMOVAL_BYTES * this.removed.size;
  }

  /** Chooses a segment that is half empty, or small ones of one size class. So each row is copied only a few times. */
  private mergeable(): readonly Segment[] {
    const classes = new Map<number, { readonly segments: readonly Segment[]; readonly weight: number }>();
    for (const segment of this.all) {
      if (segment.liveRows <= segment.rows / 2) return [segment];
      if (segment.weight >= this.fullBytes / 2) continue;
      const size = Math.floor(Math.log(segment.weight) / Math.log(MERGED_SEGMENTS));
      const known = classes.get(size);
      const segments = [...(known?.segments ?? []), segment];
      const weight = (known?.weight ?? 0) + segment.weight;
      if (segments.length === MERGED_SEGMENTS || weight >= this.fullBytes) return segments;
      classes.set(size, { segments, weight });
    }
    return [];
  }

  private merge(sources: readonly Segment[]): void {
    if (sources.length === 0) return;
    const draft = new Draft(this.newContent());
    for (const segment of sources) if (segment.liveRows > 0) draft.copy(segment);
    const rest = this.all.filter((segment) => !sources.includes(segment));
    this.all = draft.rows > 0 ? [...rest, draft.finish()] : rest;
    for (const segment of sources) segment.release();
  }
}
