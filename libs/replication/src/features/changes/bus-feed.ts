import { ByteReader, ByteWriter, CodecError, decodeChangeBatches, encodeChangeBatches } from '#codec';
import { type ChangeBatch, type CommitSeq, commitSeq, type GroupId, groupId } from '#contracts';
import type { Clock } from '../../ports';
import type { BusTopic, WatchBus } from './watch-bus';

export interface BusFeedOptions {
  readonly bus: WatchBus;
  readonly clock: Clock;
  readonly digest: (bytes: Uint8Array) => string;
  readonly groupOf: (ns: string) => GroupId;
  /** Returns the name of the placement that a group's namespaces are in; `undefined` if it is unknown. */
  readonly placementOf: (group: GroupId) => string | undefined;
  /** Whether this node should currently receive a watched namespace from the bus. */
  readonly isWanted: (ns: string) => boolean;
  readonly onUnsubscribed: (ns: string) => void;
  readonly onMessage: (message: BusMessage) => void;
  readonly onWarning: (what: string, error: Error) => void;
}

/** Interval and number of the heartbeats that repeat a namespace's newest position after its last change. */
const HEARTBEAT_MS = 500;
const HEARTBEATS = 3;
/** Maximum number of topics in memory, and of namespaces that get heartbeats at a time. */
const TOPICS = 10_000;
const KEY_CHARACTERS = 32;
/** Of a batch with more events, only the position is published. Subscribers read it from the history, in parts. */
const BATCH_EVENTS = 1_000;

interface Heartbeats {
  readonly group: GroupId;
  newest: CommitSeq;
  left: number;
}

/** This node's side of the bus: publishes changes of the groups that it leads, and subscribes to watched namespaces. */
export class BusFeed {
  private readonly topics = new Map<string, BusTopic>();
  private readonly heartbeats = new Map<string, Heartbeats>();
  private readonly subscribed = new Map<string, { readonly topic: BusTopic; readonly end: () => void }>();
  private readonly watched = new Set<string>();
  private cancelHeartbeats: (() => void) | undefined;
  private stopped = false;

  constructor(private readonly options: BusFeedOptions) {}

  /**
   * Publishes batches that this node's replica of the group has applied as its leader. Each one is encoded once. Runs
   * for every write.
   */
  publish(group: GroupId, batches: readonly ChangeBatch[]): void {
    const { bus, placementOf } = this.options;
    const placement = placementOf(group);
    if (placement === undefined || !bus.carries(placement)) return;
    for (const batch of batches) {
      const { ns, commitSeq } = batch;
      const isLarge = batch.events.length > BATCH_EVENTS;
      const message = isLarge ? encodeNewestMessage(group, ns, commitSeq) : encodeBatchMessage(group, batch);
      bus.publish(this.topicOf(ns, placement), message);
      this.scheduleHeartbeats(group, ns, commitSeq);
    }
  }

  /** Whether the bus currently delivers the changes of a watched namespace. */
  carries(ns: string): boolean {
    const subscribed = this.subscribed.get(ns);
    return subscribed !== undefined && this.options.bus.carries(subscribed.topic.placement);
  }

  set(ns: string, watched: boolean): void {
    if (watched) this.watched.add(ns);
    else this.watched.delete(ns);
    const before = this.subscribed.get(ns);
    const { groupOf, placementOf, isWanted, onUnsubscribed, bus } = this.options;
    const placement = watched && !this.stopped && isWanted(ns) ? placementOf(groupOf(ns)) : undefined;
    if (before?.topic.placement === placement) return;
    before?.end();
    this.subscribed.delete(ns);
    if (placement === undefined) return onUnsubscribed(ns);
    const topic = this.topicOf(ns, placement);
    this.subscribed.set(ns, { topic, end: bus.subscribe(topic, (bytes) => this.take(ns, bytes)) });
  }

  /** Namespaces and replicas move: renews the subscriptions that have changed. */
  tick(): void {
    for (const ns of this.watched) this.set(ns, true);
  }

  stop(): void {
    this.stopped = true;
    this.cancelHeartbeats?.();
    for (const ns of [...this.subscribed.keys()]) this.set(ns, false);
  }

  private take(ns: string, bytes: Uint8Array): void {
    let message: BusMessage;
    try {
      message = decodeBusMessage(bytes);
    } catch (error) {
      this.options.onWarning('ignored an invalid message on the bus', error as Error);
      return;
    }
    const subject = message.kind === 'batch' ? message.batch.ns : message.ns;
    // Two namespaces may share a key. A previous group may still publish, but its changes are in the history.
    if (subject === ns && message.group === this.options.groupOf(ns)) this.options.onMessage(message);
  }

  private topicOf(ns: string, placement: string): BusTopic {
    const known = this.topics.get(ns);
    if (known?.placement === placement) return known;
    if (this.topics.size >= TOPICS) this.topics.clear();
    const key = this.options.digest(new TextEncoder().encode(ns)).slice(0, KEY_CHARACTERS);
    const topic = { placement, key };
    this.topics.set(ns, topic);
    return topic;
  }

  /** Publishes the newest position a little later, and repeats it, so that the loss of the last batch is noticed. */
  private scheduleHeartbeats(group: GroupId, ns: string, newest: CommitSeq): void {
    const heartbeats = this.heartbeats.get(ns);
    if (heartbeats !== undefined && heartbeats.group === group) {
      heartbeats.newest = newest;
      heartbeats.left = HEARTBEATS;
      return;
    }
    if (this.heartbeats.size >= TOPICS) return;
    this.heartbeats.set(ns, { group, newest, left: HEARTBEATS });
    this.cancelHeartbeats ??= this.options.clock.after(HEARTBEAT_MS, this.sendHeartbeats);
  }

  private readonly sendHeartbeats = (): void => {
    const { bus, clock, placementOf } = this.options;
    this.cancelHeartbeats = undefined;
    for (const [ns, heartbeats] of this.heartbeats) {
      const placement = placementOf(heartbeats.group);
      if (placement !== undefined && bus.carries(placement)) {
        bus.publish(
          this.topicOf(ns, placement),
          encodeNewestMessage(heartbeats.group, ns, heartbeats.newest),
        );
      }
      if (--heartbeats.left === 0) this.heartbeats.delete(ns);
    }
    if (this.heartbeats.size > 0 && !this.stopped)
      this.cancelHeartbeats = clock.after(HEARTBEAT_MS, this.sendHeartbeats);
  };
}

/** One committed batch, or (as a heartbeat) a namespace's newest position. */
export type BusMessage =
  | { readonly kind: 'batch'; readonly group: GroupId; readonly batch: ChangeBatch }
  | { readonly kind: 'newest'; readonly group: GroupId; readonly ns: string; readonly commitSeq: CommitSeq };

const VERSION = 1;
const BATCH = 1;
const NEWEST = 2;

export function encodeBatchMessage(group: GroupId, batch: ChangeBatch): Uint8Array {
  const batches = encodeChangeBatches([batch]);
  const writer = new ByteWriter(6 + batches.length);
  writer.u8(VERSION);
  writer.u8(BATCH);
  writer.u32(group);
  writer.raw(batches);
  return writer.finish();
}

export function encodeNewestMessage(group: GroupId, ns: string, newest: CommitSeq): Uint8Array {
  const writer = new ByteWriter(16 + 3 * ns.length);
  writer.u8(VERSION);
  writer.u8(NEWEST);
  writer.u32(group);
  writer.u64(newest);
  writer.string(ns);
  return writer.finish();
}

/** Throws {@link CodecError} on bytes that no node of this version has written. */
export function decodeBusMessage(bytes: Uint8Array): BusMessage {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  const kind = reader.u8();
  const group = groupId(reader.u32());
  if (version !== VERSION || (kind !== BATCH && kind !== NEWEST)) {
    throw new CodecError(`unsupported bus message: version ${version}, kind ${kind}`);
  }
  if (kind === NEWEST) {
    const newest = commitSeq(reader.u64());
    return { kind: 'newest', group, ns: reader.string(), commitSeq: newest };
  }
  const [batch] = decodeChangeBatches(reader.raw(reader.remaining));
  if (batch === undefined) throw new CodecError('a bus message without a batch');
  return { kind: 'batch', group, batch };
}
