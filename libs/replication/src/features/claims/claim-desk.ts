import { decodeUtf8 } from '#codec';
import { StateError, type ClaimRequest } from '#contracts';
import { claimSignals, type FreeObject, FreeObjects, readNamespace, type WriteSet } from '#state-machine';
import type { Clock } from '../../ports';
import type { StateFollower } from '../../group/applied-state';
import type { PageTurns } from '../../group/page-turns';
import type { Replica } from '../../group/replica';
import { ClaimQueue, type WaitingClaim } from './claim-queue';

/**
 * Maximum number of filters per namespace, and of all their conditions on bodies: every write to the namespace is
 * compared with each of them.
 */
const FILTERS = 64;
const CONDITIONS = 64;
/** Above this number of queues, those without waiting clients are not kept for later claims. */
const QUEUES = 1_024;
/** A queue without waiting clients is removed after this time. */
const IDLE_MS = 30_000;
/** Work of examining changed objects in one turn, and of one lookup. Further queues search again, page by page. */
const EXAMINED_BYTES = 8_388_608;
const LOOKUP_BYTES = 2_048;

/** When a wait for objects ends. */
export interface ClaimLimits {
  /** Maximum time for a search, and for the command to be committed, in milliseconds. */
  readonly timeoutMs: number;
  /** Aborted when the client has disconnected. */
  readonly signal: AbortSignal;
}

interface FilterQueue {
  readonly queue: ClaimQueue;
  /** Number of the filter's conditions on bodies. */
  readonly conditions: number;
  usedMs: number;
}

interface NamespaceClaims {
  /** The number of the namespace in the group; `undefined` while it has no data. */
  number: number | undefined;
  /** By the text of their filters. */
  readonly queues: Map<string, FilterQueue>;
  /** Ids that are being claimed. */
  readonly taken: Set<string>;
  /** Ids to examine: they were changed, leased, released or became due. */
  readonly touched: Set<string>;
}

/** Free objects that no other claim gets until they are released. */
export interface TakenObjects {
  readonly objects: readonly FreeObject[];
  release(): void;
}

/** The queues of one replica while it leads its group. It follows the writes to the state to keep them current. */
export class ClaimDesk implements StateFollower {
  private readonly namespaces = new Map<string, NamespaceClaims>();
  private readonly byNumber = new Map<number, NamespaceClaims>();
  private readonly unfollow: () => void;
  private queueCount = 0;
  private isScheduled = false;
  /** An upper limit for the size of the touched objects. */
  private writtenBytes = 0;

  constructor(
    private readonly replica: Replica,
    private readonly options: {
      readonly clock: Clock;
      readonly pageTurns: PageTurns;
      /** A snapshot replaced the state. */
      readonly onLost: () => void;
    },
  ) {
    this.unfollow = replica.follow(this);
  }

  /** Resolves with free objects, or with none if the wait has ended. */
  take(request: ClaimRequest, { timeoutMs, signal }: ClaimLimits): Promise<TakenObjects> {
    const { clock } = this.options;
    const claims = this.claimsOf(request.ns);
    const used = this.queueOf(claims, request);
    const { queue } = used;
    return new Promise((resolve, reject) => {
      let cancel = (): void => undefined;
      const end = (settle: () => void): void => {
        cancel();
        signal.removeEventListener('abort', leave);
        used.usedMs = clock.monotonicMs();
        settle();
      };
      const claim: WaitingClaim = {
        limit: request.limit,
        isLate: request.waitMs === 0,
        give: (objects) => end(() => resolve({ objects, release: () => this.release(claims, objects) })),
        refuse: (error) => end(() => reject(error)),
      };
      const leave = (): void => {
        queue.leave(claim);
        claim.give([]);
      };
      signal.addEventListener('abort', leave);
      cancel = clock.after(request.waitMs, () => {
        claim.isLate = true;
        cancel = clock.after(timeoutMs, leave);
        queue.serve();
      });
      queue.wait(claim);
    });
  }

  /** Ends the waits in a namespace, or in all of them. Their clients must be served elsewhere. */
  end(isEnded: (ns: string) => boolean = () => true): void {
    for (const [ns, { queues }] of this.namespaces)
      if (isEnded(ns)) for (const { queue } of queues.values()) queue.end();
  }

  close(): void {
    this.unfollow();
    this.end();
  }

  /** Removes queues that were not used for a while. Returns whether none is left. */
  removeIdle(): boolean {
    const { clock } = this.options;
    const fromMs = this.queueCount > QUEUES ? Infinity : clock.monotonicMs() - IDLE_MS;
    for (const [ns, claims] of this.namespaces) {
      this.removeQueues(claims, fromMs);
      if (claims.queues.size + claims.taken.size > 0) continue;
      this.namespaces.delete(ns);
      this.setNumber(claims, undefined);
    }
    return this.namespaces.size === 0;
  }

  wrote(writes: WriteSet): void {
    for (const [, row] of writes.puts) this.writtenBytes += row.length;
    for (const signal of claimSignals(writes)) {
      if (signal.kind === 'namespace') {
        const created = this.namespaces.get(signal.name);
        if (created !== undefined) this.setNumber(created, signal.ns);
        for (const { queue } of created?.queues.values() ?? []) queue.restart();
        continue;
      }
      const claims = this.byNumber.get(signal.ns);
      if (claims !== undefined) this.touch(claims, decodeUtf8(signal.id));
    }
    if (!this.isScheduled) this.writtenBytes = 0;
  }

  lost(): void {
    this.options.onLost();
  }

  private claimsOf(ns: string): NamespaceClaims {
    let claims = this.namespaces.get(ns);
    if (claims !== undefined) return claims;
    claims = { number: undefined, queues: new Map(), taken: new Set(), touched: new Set() };
    this.namespaces.set(ns, claims);
    this.setNumber(claims, readNamespace(this.replica.reader, ns)?.number);
    return claims;
  }

  private setNumber(claims: NamespaceClaims, number: number | undefined): void {
    if (claims.number !== undefined) this.byNumber.delete(claims.number);
    if (number !== undefined) this.byNumber.set(number, claims);
    claims.number = number;
  }

  private queueOf(claims: NamespaceClaims, { ns, filter, isFair = false }: ClaimRequest): FilterQueue {
    const text = JSON.stringify([
      filter.type,
      filter.typePrefix,
      filter.prefix,
      filter.tags,
      filter.where,
      isFair,
    ]);
    const known = claims.queues.get(text);
    if (known !== undefined) return known;
    const conditions = filter.where?.length ?? 0;
    if (!hasRoom(claims, conditions)) this.removeQueues(claims, Infinity);
    if (!hasRoom(claims, conditions))
      throw new StateError(
        'rate_limited',
        `Claims with ${FILTERS} different filters, or ${CONDITIONS} conditions on bodies, already wait in this namespace. Use fewer filters, or another namespace.`,
        { retry_after: 1 },
      );
    const queue = new ClaimQueue({
      objects: new FreeObjects(ns, filter),
      reader: () => this.replica.reader,
      taken: claims.taken,
      isFair,
      whenTurn: (read) => this.options.pageTurns.read({ ns }, Infinity, read),
    });
    const used = { queue, conditions, usedMs: this.options.clock.monotonicMs() };
    claims.queues.set(text, used);
    this.queueCount += 1;
    return used;
  }

  /** Removes queues without waiting clients that were last used before a time. */
  private removeQueues({ queues }: NamespaceClaims, beforeMs: number): void {
    for (const [text, { queue, usedMs }] of queues) {
      if (!queue.isIdle || usedMs >= beforeMs) continue;
      queues.delete(text);
      this.queueCount -= 1;
    }
  }

  private release(claims: NamespaceClaims, objects: readonly FreeObject[]): void {
    for (const { id } of objects) {
      claims.taken.delete(id);
      this.touch(claims, id);
    }
  }

  /** Examines an object after the current turn, when the changes of all its entries can be read. */
  private touch(claims: NamespaceClaims, id: string): void {
    claims.touched.add(id);
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.options.clock.soon(() => this.examineTouched());
  }

  private examineTouched(): void {
    this.isScheduled = false;
    let bytesLeft = EXAMINED_BYTES;
    for (const { queues, touched } of this.namespaces.values()) {
      if (touched.size === 0) continue;
      const ids = [...touched];
      touched.clear();
      for (const { queue, conditions } of queues.values()) {
        const bytes = ids.length * LOOKUP_BYTES + (conditions > 0 ? this.writtenBytes : 0);
        if (bytes > bytesLeft) {
          queue.restart();
          continue;
        }
        bytesLeft -= bytes;
        for (const id of ids) queue.examine(id);
        queue.serve();
      }
    }
    this.writtenBytes = 0;
  }
}

/** Whether a namespace can have another filter with this number of conditions on bodies. */
function hasRoom({ queues }: NamespaceClaims, conditions: number): boolean {
  const all = [...queues.values()].reduce((sum, queue) => sum + queue.conditions, conditions);
  return queues.size < FILTERS && all <= CONDITIONS;
}
