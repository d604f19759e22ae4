import type { CommitSeq } from '#contracts';
import type { Delivery } from './filter';

/**
 * One chunk in a chain. Each watcher of a filter references the last link that it has delivered; its queue is
 * everything after that link. Links that all watchers have passed are garbage-collected.
 */
export interface Link {
  readonly chunk: Uint8Array;
  /** The position up to which a stream is complete once this chunk is delivered. */
  readonly through: CommitSeq;
  readonly puts: number;
  readonly deletes: number;
  readonly leaves: number;
  readonly bookmarks: number;
  /**
   * When the hub received the oldest change of the chunk, on the monotonic clock; negative if it was read from
   * history.
   */
  readonly receivedMs: number;
  /**
   * Events and bytes of the chain up to and including this link. The difference of two links is what lies between
   * them.
   */
  readonly eventsEnd: number;
  readonly bytesEnd: number;
  next: Link | undefined;
}

/**
 * Frames of at least this length get their own link and are shared by all filters. Smaller frames are copied into one
 * chunk.
 */
const SHARED_FRAME_BYTES = 16_384;
/** Approximate maximum length of a chunk of copied frames. */
const CHUNK_BYTES = 65_536;
const NOTHING = new Uint8Array(0);

export type FrameKind = Delivery | 'bookmark';

/** An append-only, singly linked list of chunks. */
export class Chain {
  tail: Link;
  /** Only in a branch: it keeps all links in memory. */
  private root: Link | undefined;

  constructor(through: CommitSeq) {
    this.tail = {
      chunk: NOTHING,
      through,
      puts: 0,
      deletes: 0,
      leaves: 0,
      bookmarks: 0,
      receivedMs: -1,
      eventsEnd: 0,
      bytesEnd: 0,
      next: undefined,
    };
  }

  /** Returns a chain that continues this one, but that no watcher reads before {@link join}. */
  branch(): Chain {
    const branch = new Chain(this.tail.through);
    branch.root = branch.tail = {
      ...branch.tail,
      eventsEnd: this.tail.eventsEnd,
      bytesEnd: this.tail.bytesEnd,
    };
    return branch;
  }

  /** Appends the links of a branch of the current tail. Returns whether it has any. */
  join({ root, tail }: Chain): boolean {
    if (root?.next === undefined) return false;
    this.tail.next = root.next;
    this.tail = tail;
    return true;
  }

  append(link: Omit<Link, 'next' | 'eventsEnd' | 'bytesEnd'>): void {
    const next: Link = {
      chunk: link.chunk,
      through: link.through,
      puts: link.puts,
      deletes: link.deletes,
      leaves: link.leaves,
      bookmarks: link.bookmarks,
      receivedMs: link.receivedMs,
      eventsEnd: this.tail.eventsEnd + link.puts + link.deletes + link.leaves,
      bytesEnd: this.tail.bytesEnd + link.chunk.length,
      next: undefined,
    };
    this.tail.next = next;
    this.tail = next;
  }
}

/**
 * Combines frames into chunks at the end of a chain, because a write to a socket costs more than copying a small
 * frame. Call {@link cut} at the end.
 */
export class ChunkGatherer {
  private frames: Uint8Array[] = [];
  private bytes = 0;
  private puts = 0;
  private deletes = 0;
  private leaves = 0;
  private bookmarks = 0;
  private receivedMs = -1;
  private through: CommitSeq;

  constructor(private readonly chain: Chain) {
    this.through = chain.tail.through;
  }

  /**
   * `completes` is set on the last frame of a batch: the position up to which the stream is complete with this frame.
   */
  add(frame: Uint8Array, kind: FrameKind, receivedMs: number, completes?: CommitSeq): void {
    const large = frame.length >= SHARED_FRAME_BYTES;
    if (large) this.cut();
    if (this.frames.length === 0) this.receivedMs = receivedMs;
    this.frames.push(frame);
    this.bytes += frame.length;
    if (kind === 'put') this.puts++;
    else if (kind === 'delete') this.deletes++;
    else if (kind === 'leave') this.leaves++;
    else this.bookmarks++;
    if (completes !== undefined) this.through = completes;
    if (large || this.bytes >= CHUNK_BYTES) this.cut();
  }

  cut(): void {
    if (this.frames.length === 0) return;
    const { puts, deletes, leaves, bookmarks, receivedMs, through } = this;
    this.chain.append({ chunk: this.joined(), through, puts, deletes, leaves, bookmarks, receivedMs });
    this.frames = [];
    this.bytes = this.puts = this.deletes = this.leaves = this.bookmarks = 0;
  }

  private joined(): Uint8Array {
    const [first] = this.frames;
    if (first !== undefined && this.frames.length === 1) return first;
    const chunk = new Uint8Array(this.bytes);
    let offset = 0;
    for (const frame of this.frames) {
      chunk.set(frame, offset);
      offset += frame.length;
    }
    return chunk;
  }
}
