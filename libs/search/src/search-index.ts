import { decodeUtf8 } from '#codec';
import { parseExactJson, STREAM_START, type VectorSettings } from '#contracts';
import type { StoredObject } from './bodies';
import type { Content } from './segments/draft';
import type { IndexFolder } from './segments/index-folder';
import type { Segment } from './segments/segment';
import { Segments } from './segments/segments';
import { TextContent, type TextFields } from './text/text-content';
import { VectorSpace } from './vectors/space';
import { VectorCodes } from './vectors/vector-codes';

/** The content of an index: the texts or the vectors of a namespace. */
export type IndexSpec = {
  readonly ns: string;
  /** Whether searches name the vector field, instead of the settings. */
  readonly hasOwnField: boolean;
} & (
  | { readonly kind: 'text'; readonly fields: TextFields }
  | { readonly kind: 'vector'; readonly fields: VectorSettings }
);

/** The part of an index that its manifest stores besides the segments. */
export interface IndexState {
  readonly spec: IndexSpec;
  /** The offset of the next page in the namespace's feed. */
  offset: string;
  /** Whether the feed is listing the objects, of which none has a row yet. */
  isListing: boolean;
  /** Whether the index has all objects of one commit position. */
  isComplete: boolean;
  /** Whether the index is worth files. A small one is built again in an instant. */
  isLarge: boolean;
  /** The `erasedThrough` of the feed at the last purge. */
  purgedThrough?: number | undefined;
}

export interface IndexStatus extends Readonly<IndexState> {
  readonly objects: number;
  readonly hasUnsavedChanges: boolean;
}

export interface FeedPage {
  /** Messages of a namespace's feed, each followed by a comma. */
  readonly data: Uint8Array;
  readonly next: string;
  readonly isAtEnd: boolean;
}

/** A put has a key and a value, a deletion only a key. */
interface FeedMessage {
  readonly key?: string;
  readonly value?: StoredObject;
  readonly headers: { readonly control?: string };
}

/** An index is large once it has read this much of its feed. */
const LARGE_BYTES = 1_048_576;

export function newState(spec: IndexSpec): IndexState {
  return { spec, offset: STREAM_START, isListing: false, isComplete: false, isLarge: false };
}

/** An index of one namespace, at one offset of its feed. */
export class SearchIndex {
  segments: Segments;
  private feedBytes = 0;
  private hasUnsavedChanges = false;

  /** A segment is full at the weight `fullBytes`. */
  constructor(
    private state: IndexState,
    readonly folder: IndexFolder<IndexState>,
    private readonly fullBytes: number,
    saved: readonly Segment[] = [],
  ) {
    this.segments = new Segments(contentOf(state.spec), fullBytes, saved);
  }

  get status(): IndexStatus {
    return { ...this.state, objects: this.segments.rows, hasUnsavedChanges: this.hasUnsavedChanges };
  }

  apply({ data, next, isAtEnd }: FeedPage): void {
    const messages = parseExactJson(`[${decodeUtf8(data).slice(0, -1)}]`) as FeedMessage[];
    for (const { key, value, headers } of messages) {
      if (headers.control === 'reset') this.clear();
      if (headers.control !== undefined) this.state.isListing = headers.control === 'snapshot-start';
      if (key !== undefined && !this.state.isListing) this.segments.remove(key);
      if (value !== undefined) this.segments.add(value);
    }
    this.feedBytes += data.length;
    this.hasUnsavedChanges ||= next !== this.state.offset;
    this.state.offset = next;
    // A feed first skips the objects that are changing, and delivers them with its later changes.
    this.state.isComplete ||= isAtEnd;
    this.state.isLarge ||= this.feedBytes >= LARGE_BYTES;
  }

  save(): void {
    this.state.isLarge = true;
    this.folder.save(this.state, this.segments.seal());
    this.hasUnsavedChanges = false;
  }

  /** Takes a step towards an index without any trace of removed objects. Returns whether more steps are needed. */
  purge(erasedThrough: number | undefined): boolean {
    const hasMore = this.segments.purgeNext();
    if (!hasMore) this.state.purgedThrough = erasedThrough;
    if (this.state.isLarge) this.save();
    return hasMore;
  }

  /** Removes all rows and files. */
  clear(): void {
    this.segments.close();
    this.state = newState(this.state.spec);
    this.segments = new Segments(contentOf(this.state.spec), this.fullBytes);
    this.folder.delete();
  }
}

function contentOf({ kind, fields }: IndexSpec): () => Content {
  return kind === 'text' ? () => new TextContent(fields) : () => new VectorCodes(new VectorSpace(fields));
}
