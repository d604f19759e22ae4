import type { ChangeBatch, ChangeEvent, CommitSeq, WriteCommand } from '#contracts';
import type { StateStore } from '#replication';
import { readChanges, readOwnerships } from '#state-machine';
import { SimulationFailure } from './failure';

/** The JSON of an object from a position on, or `undefined` if it was deleted there. */
interface Version {
  readonly seq: number;
  readonly json: string | undefined;
  /** Expiry by the log's time; `Infinity` without a time to live. */
  readonly expiresAtMs: number;
}

interface NamespaceHistory {
  readonly batches: ChangeBatch[];
  readonly texts: string[];
  readonly versions: Map<string, Version[]>;
  /** The position at which each value of each key was put. Clients never put the same value twice. */
  readonly values: Map<string, number>;
}

/** The object that is written at the end to check that each node accepts writes. Its values are not unique. */
export const PROBE_ID = 'probe';

export function probeWrite(ns: string, member: number): WriteCommand {
  const put = {
    op: 'put',
    id: PROBE_ID,
    type: 'thing',
    bodyJson: String(member),
    tags: {},
    parents: [],
  } as const;
  return { kind: 'write', ns, operations: [put] };
}
const PAGE_BYTES = 1_000_000;
const decoder = new TextDecoder();

/**
 * The single history of changes that all replicas must share. The first replica to apply a position defines the
 * change there, and all others are compared with it. The results of reads are checked against this history too.
 */
export class DecidedHistory {
  private readonly namespaces = new Map<string, NamespaceHistory>();
  /** Position up to which each namespace of a state was compared, since the namespace moved there. */
  private readonly compared = new WeakMap<
    StateStore,
    Map<string, { generation: number; position: number }>
  >();

  /** `mayRepeat` returns whether the same value may be put more than once for an id. */
  constructor(
    namespaces: readonly string[],
    private readonly mayRepeat: (id: string) => boolean = (id) => id === PROBE_ID,
  ) {
    for (const ns of namespaces)
      this.namespaces.set(ns, { batches: [], texts: [], versions: new Map(), values: new Map() });
  }

  batches(ns: string): readonly ChangeBatch[] {
    return this.of(ns).batches;
  }

  /** Returns the batches above a position, in order. */
  *batchesAfter(ns: string, position: number): Iterable<ChangeBatch> {
    const { batches } = this.of(ns);
    for (let at = lowerBound(batches, position + 1); at < batches.length; at++)
      yield batches[at] as ChangeBatch;
  }

  /** Compares the changes that a replica's state has gained up to `position`. */
  compare(who: string, store: StateStore, position: CommitSeq): void {
    const compared = this.compared.get(store) ?? new Map<string, { generation: number; position: number }>();
    this.compared.set(store, compared);
    const ownerships = readOwnerships(store);
    for (const ns of this.namespaces.keys()) {
      const { state, generation } = ownerships.get(ns) ?? { state: 'owned', generation: 0 };
      // Rows that are being loaded, or were left behind by a move, don't belong to the history.
      if (state === 'loading' || state === 'released') continue;
      const known = compared.get(ns);
      const from = known?.generation === generation ? known.position + 1 : 1;
      if (position < from) continue;
      this.compareBatches(who, ns, readChanges(store, ns, from as CommitSeq, PAGE_BYTES).batches);
      compared.set(ns, { generation, position });
    }
  }

  /** Compares changes of a namespace that `who` reports, in order and without gaps. */
  compareBatches(who: string, ns: string, batches: readonly ChangeBatch[]): void {
    for (const batch of batches) this.take(who, this.of(ns), batch);
  }

  /** Returns the object that a read at `position` must return if the log's time is `tsMs`. */
  objectAt(ns: string, id: string, position: number, tsMs: number): string | undefined {
    return this.liveAt(ns, id, position, tsMs)?.json;
  }

  /** Returns the position of a key's version at a position and time; 0 if there was no object. */
  versionAt(ns: string, id: string, position: number, tsMs: number): number {
    return this.liveAt(ns, id, position, tsMs)?.seq ?? 0;
  }

  /**
   * Returns the times at which a read at this position may have happened, as far as they change the result. The log's
   * time advances between two changes, and objects expire before they are removed, so each expiry in that interval
   * makes a difference.
   */
  timesAt(ns: string, position: number): readonly number[] {
    const { batches, versions } = this.of(ns);
    const next = lowerBound(batches, position + 1);
    const fromMs = batches[next - 1]?.tsMs ?? 0;
    const toMs = batches[next]?.tsMs ?? Number.MAX_SAFE_INTEGER;
    const expiries = [...versions.values()].map((all) => newestAt(all, position)?.expiresAtMs ?? 0);
    return [fromMs, ...expiries.filter((expiryMs) => expiryMs > fromMs && expiryMs <= toMs)];
  }

  private liveAt(ns: string, id: string, position: number, tsMs: number): Version | undefined {
    const version = newestAt(this.of(ns).versions.get(id) ?? [], position);
    return version?.json !== undefined && version.expiresAtMs > tsMs ? version : undefined;
  }

  private take(who: string, history: NamespaceHistory, batch: ChangeBatch): void {
    const text = textOf(batch);
    const at = lowerBound(history.batches, batch.commitSeq);
    const known = history.batches[at];
    if (known?.commitSeq === batch.commitSeq) {
      if (history.texts[at] === text) return;
      throw new SimulationFailure(
        `state machine safety: ${who} has ${text} at ${batch.commitSeq}, but other nodes have ${String(history.texts[at])}`,
      );
    }
    if (at < history.batches.length) {
      throw new SimulationFailure(
        `state machine safety: only ${who} has a change at ${batch.commitSeq}: ${text}`,
      );
    }
    const before = history.batches.at(-1);
    if (before !== undefined && batch.tsMs < before.tsMs) {
      throw new SimulationFailure(
        `the log's time went back from ${before.tsMs} at ${before.commitSeq} to ${batch.tsMs} at ${batch.commitSeq}`,
      );
    }
    history.batches.push(batch);
    history.texts.push(text);
    for (const event of batch.events) this.takeEvent(history, batch, event);
  }

  private takeEvent(
    history: NamespaceHistory,
    { commitSeq: seq, tsMs }: ChangeBatch,
    event: ChangeEvent,
  ): void {
    const { id, object, reason } = event;
    const versions = history.versions.get(id) ?? [];
    history.versions.set(id, versions);
    if (object === undefined) {
      const expiresAtMs = versions.at(-1)?.expiresAtMs;
      if (reason === 'expired' && expiresAtMs !== undefined && expiresAtMs > tsMs)
        throw new SimulationFailure(`${id} was removed as expired at ${tsMs}, but expires at ${expiresAtMs}`);
      versions.push({ seq, json: undefined, expiresAtMs: Infinity });
      return;
    }
    const json = decoder.decode(object);
    const { body, expires_at: expiresAt } = JSON.parse(json) as { body: unknown; expires_at?: string };
    if (!this.mayRepeat(id)) noteEffect(history, seq, `${id} ${JSON.stringify(body)}`);
    versions.push({ seq, json, expiresAtMs: expiresAt === undefined ? Infinity : Date.parse(expiresAt) });
  }

  private of(ns: string): NamespaceHistory {
    const history = this.namespaces.get(ns);
    if (history === undefined) throw new Error(`${ns} is not a namespace of this simulation`);
    return history;
  }
}

/** Checks that each put took effect at most once, even if it was sent repeatedly: its value must be unique. */
function noteEffect({ values }: NamespaceHistory, commitSeq: number, value: string): void {
  const first = values.get(value);
  if (first !== undefined)
    throw new SimulationFailure(`duplicate effect: ${value} was put at ${first} and at ${commitSeq}`);
  values.set(value, commitSeq);
}

function newestAt(versions: readonly Version[], position: number): Version | undefined {
  return versions.findLast(({ seq }) => seq <= position);
}

function lowerBound(batches: readonly ChangeBatch[], seq: number): number {
  let low = 0;
  let high = batches.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((batches[middle] as ChangeBatch).commitSeq < seq) low = middle + 1;
    else high = middle;
  }
  return low;
}

function textOf({ prevCommitSeq, tsMs, events }: ChangeBatch): string {
  const changes = events.map(({ kind, reason, id, object }) =>
    [kind, reason ?? '', id, object === undefined ? '' : decoder.decode(object)].join(' '),
  );
  return `after ${prevCommitSeq}, ${tsMs}: ${changes.join(', ')}`;
}
