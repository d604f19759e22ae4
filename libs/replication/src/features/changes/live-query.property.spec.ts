import fc from 'fast-check';
import { decodeChangeBatches, encodeChangeBatches } from '#codec';
import { StateError, type Command, type CommitSeq, type QueryRequest } from '#contracts';
import { firstWatchable } from '#state-machine';
import {
  applyNext,
  indexedHistory,
  MemoryStateStore,
  SimClock,
  SseParser,
  StateModel,
  stateQuery,
} from '#testkit';
import {
  type ChangePage,
  type ChangeSource,
  WatchHub,
  type WatchFilter,
  type WatchHandle,
  type WatchSink,
} from '#watch';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import { LocalHistory } from './local-history';

/**
 * Goal: a client that applies the events of a filtered watch always has the result of the same query. Method: random
 * writes, deletions, expiries and compactions on a real state, with watches that start, break and resume at random
 * moments. The expected result comes from the reference model of the state machine.
 */
const LIMITS = {
  maxWatchers: 100,
  maxWatchersPerOwner: 100,
  bufferEvents: 1_000,
  bufferBytes: 1_000_000,
  bookmarkMs: 5_000,
  keepAliveMs: 15_000,
  stallMs: 60_000,
  pageBytes: 300,
};
const IGNORED = (): void => undefined;
const OBSERVER = {
  clients: IGNORED,
  events: IGNORED,
  received: IGNORED,
  dropped: IGNORED,
  backlog: IGNORED,
  emitLag: IGNORED,
  resumed: IGNORED,
};

interface WireEvent {
  readonly type: string;
  readonly id: string;
  readonly object?: StoredObject;
}

interface StoredObject {
  readonly commit_seq: number;
}

/** Applies `PUT`, `LEAVE` and `DELETE`, resumes after an interruption, and starts over if the history is gone. */
class LiveClient implements WatchSink {
  readonly objects = new Map<string, StoredObject>();
  readonly counts = new Map<string, number>();
  private parser = new SseParser();
  private lastId = '';
  private handle: WatchHandle | undefined;

  constructor(
    private readonly hub: WatchHub,
    private readonly ns: string,
    private readonly filter: WatchFilter,
  ) {
    this.connect();
  }

  reconnect(): void {
    this.handle?.close();
    this.handle = undefined;
    this.connect();
  }

  write(chunk: Uint8Array): boolean {
    for (const { data, id } of this.parser.push(chunk)) {
      const event = JSON.parse(data) as WireEvent;
      this.counts.set(event.type, (this.counts.get(event.type) ?? 0) + 1);
      if (event.object !== undefined) this.objects.set(event.id, event.object);
      if (event.type === 'LEAVE' && !this.objects.has(event.id)) throw new Error(`${event.id} left twice`);
      if (event.type === 'LEAVE' || event.type === 'DELETE') this.objects.delete(event.id);
      if (id !== undefined) this.lastId = id;
    }
    return true;
  }

  end(): void {
    this.handle = undefined;
  }

  /** Reconnects if the hub has ended the stream. */
  look(): void {
    if (this.handle === undefined) this.connect();
  }

  private connect(): void {
    const { hub, ns, filter, lastId } = this;
    this.parser = new SseParser();
    try {
      const from = (Number(lastId) + 1) as CommitSeq;
      this.handle =
        lastId === ''
          ? hub.subscribe({ ns, filter, initial: true }, this)
          : hub.subscribe({ ns, filter, initial: false, from }, this);
    } catch (error) {
      if (!(error instanceof StateError) || error.code !== 'compacted') throw error;
      this.lastId = '';
    }
    if (this.lastId !== '') return;
    this.objects.clear();
    this.handle ??= hub.subscribe({ ns, filter, initial: true }, this);
  }
}

/** Returns pages later, and in the encoding between nodes. */
function remote(source: ChangeSource, clock: SimClock): ChangeSource {
  return {
    position: (ns) => source.position(ns),
    firstAvailable: (ns) => source.firstAvailable(ns),
    openScan: (ns, filter) => source.openScan(ns, filter),
    changes: (request, arrive) => {
      clock.soon(() => {
        const page = source.changes(request, IGNORED) as ChangePage;
        arrive({ ...page, batches: decodeChangeBatches(encodeChangeBatches(page.batches)) });
      });
      return undefined;
    },
  };
}

type Step = readonly [what: 'watch' | 'reconnect' | 'pause' | 'lose' | 'bus' | 'publish', which: number];
const steps: fc.Arbitrary<readonly Step[]> = fc.array(
  fc.tuple(fc.constantFrom('watch', 'reconnect', 'pause', 'lose', 'bus', 'publish'), fc.nat()),
  { minLength: 40, maxLength: 40 },
);
/** With one kind of condition each, because few of the random objects match several. */
const queries = fc.array(
  fc
    .tuple(stateQuery, fc.constantFrom('type', 'prefix', 'tags', 'where'))
    .map(([{ kind, ns, limit, ...conditions }, kept]): QueryRequest => {
      return { kind, ns, limit, order: 'id', [kept]: conditions[kept] };
    }),
  { minLength: 1, maxLength: 6 },
);

/** Returns the events that the clients received, by type. */
function run(
  history: readonly { readonly command: Command; readonly advanceMs: number }[],
  asked: readonly QueryRequest[],
  plan: readonly Step[],
  isRemote: boolean,
): ReadonlyMap<string, number> {
  const clock = new SimClock();
  const store = new MemoryStateStore();
  const model = new StateModel();
  const replica = {
    store,
    get commitSeq() {
      return model.commitSeq;
    },
  } as unknown as Replica;
  const local = new LocalHistory(replica, {
    clock,
    driver: {} as Driver,
    onWarning: () => undefined,
    watchableFrom: (_, ns) => firstWatchable(replica.store, ns),
  });
  const source = isRemote ? remote(local, clock) : local;
  const hub = new WatchHub({ source, clock, limits: LIMITS, observer: OBSERVER });
  const clients: Asking[] = [];
  let nowMs = 1_700_000_000_000;
  const apply = (command: Command, how: Step[0]): void => {
    model.apply(command, nowMs);
    const { changes } = applyNext(store, command, nowMs);
    if (how === 'lose') return;
    const batches = how === 'bus' ? decodeChangeBatches(encodeChangeBatches(changes)) : changes;
    for (const batch of batches) hub.publish(batch);
  };
  history.forEach(({ command, advanceMs }, at) => {
    const [what, which] = plan[at % plan.length]!;
    const query = asked[which % asked.length]!;
    if (what === 'watch') clients.push({ client: new LiveClient(hub, query.ns, query), query });
    nowMs += advanceMs;
    apply(command, what);
    if (what === 'reconnect') clients[which % Math.max(1, clients.length)]?.client.reconnect();
    if (what === 'pause' || what === 'lose') return;
    hub.catchUp();
    clock.advance(0);
    for (const { client } of clients) client.look();
    clock.advance(0);
    compare(clients, model);
  });
  apply({ kind: 'expire', limit: 10_000 }, 'publish');
  for (let round = 0; round < 4; round++) {
    clock.advance(LIMITS.bookmarkMs + 1_000);
    for (const { client } of clients) client.look();
  }
  compare(clients, model);
  const counts = new Map<string, number>();
  for (const { client } of clients)
    for (const [type, count] of client.counts) counts.set(type, (counts.get(type) ?? 0) + count);
  return counts;
}

interface Asking {
  readonly client: LiveClient;
  readonly query: QueryRequest;
}

/** Compares what all clients hold with the results of their queries. */
function compare(clients: readonly Asking[], model: StateModel): void {
  for (const { client, query } of clients) {
    // Objects disappear from queries when they expire, and from watches when an expire command removes them.
    if (model.list(query.ns).length < model.list(query.ns, 0).length) continue;
    const expected = model.query(query).map(({ id, commit_seq: seq }) => `${id} ${seq}`);
    const found = [...client.objects].map(([id, object]) => `${id} ${object.commit_seq}`);
    expect(found.sort()).toEqual(expected.sort());
  }
}

describe.each([
  ['with a local replica', false],
  ['with a replica on another node', true],
])('a client of a filtered watch %s', (_, isRemote) => {
  it('has the result of the same query', () => {
    const counts = { LEAVE: 0, DELETE: 0, PUT: 0 };
    fc.assert(
      fc.property(indexedHistory, queries, steps, (history, asked, plan) => {
        const received = run(history, asked, plan, isRemote);
        for (const type of ['LEAVE', 'DELETE', 'PUT'] as const) counts[type] += received.get(type) ?? 0;
      }),
      { seed: Number(process.env['PROPERTY_SEED'] ?? 20_261_221), numRuns: 300, endOnFailure: true },
    );
    // Runs without these events would prove nothing.
    expect(Object.values(counts).every((count) => count > 10)).toBe(true);
  });
});
