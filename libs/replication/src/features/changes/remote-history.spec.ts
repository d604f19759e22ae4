/**
 * Goal: a node without a replica reads the same changes as a node with one, even if a commit exceeds a frame. Method: both
 * ends of the `changes` request, joined by a link that has the frame limit of the transport.
 */
import { setImmediate } from 'node:timers/promises';
import { encodeChangeBatches } from '#codec';
import {
  type ChangeBatch,
  commitSeq,
  groupId,
  LIMITS,
  memberId,
  type Operation,
  ReplacedDetail,
} from '#contracts';
import { firstWatchable, readApplied, readChanges } from '#state-machine';
import { applyNext, MemoryStateStore, RecordingSink, SimClock, SILENT_WATCH_OBSERVER } from '#testkit';
import { WatchHub, type WatchLimits } from '#watch';
import type { Network } from '../../ports';
import type { Replica } from '../../group/replica';
import { ChangesService } from './changes-service';
import { fetchPage } from './fetch-page';
import { HISTORY_LIMITS } from './history-limits';
import { decodeChangesRequest, encodeChangesResponse } from './history-messages';
import { RemoteHistory } from './remote-history';
import { RemoteTailer } from './remote-tailer';
import { ReplicaClient } from './replica-client';
import { partOf, SharedTails } from './shared-tails';

const ns = 'agent://demo';
const FRAME_BYTES = 16_777_216;
const IDS = Array.from({ length: 17 }, (_, at) => `${at}`);
const DELETIONS = { ns, from: commitSeq(IDS.length + 1), maxBytes: 1, detail: ReplacedDetail.objects };
const NOW = { waitMs: 0, seen: commitSeq(0) };
const WATCH_LIMITS: WatchLimits = {
  maxWatchers: 1,
  maxWatchersPerOwner: 1,
  bufferEvents: 100,
  bufferBytes: FRAME_BYTES,
  bookmarkMs: 5_000,
  keepAliveMs: 15_000,
  stallMs: 60_000,
};

let store: MemoryStateStore;
const write = (operations: readonly Operation[]) => applyNext(store, { kind: 'write', ns, operations }, 1);
const putOf = (id: string, body: string): Operation => ({
  op: 'put',
  id,
  type: 't',
  bodyJson: JSON.stringify(body),
  tags: {},
  parents: [],
});
const put = (id: string, body: string) => write([putOf(id, body)]);

beforeEach(() => {
  store = new MemoryStateStore();
  for (const id of IDS) put(id, 'x'.repeat(1e6));
  write(IDS.map((id) => ({ op: 'delete', id })));
  put('later', '');
});

const [READER, HOLDER, RELAY] = [memberId(1), memberId(2), memberId(3)];

function clientOf(afterResponse = (): unknown => undefined): ReplicaClient {
  const service = new ChangesService({
    clock: new SimClock(),
    watchableFrom: (_, ns) => firstWatchable(store, ns),
    replica: () => ({ store, commitSeq: readApplied(store).commitSeq }) as unknown as Replica,
  });
  const tails = new SharedTails(new SimClock(), (request) => fetchPage(client, request));
  const link: Pick<Network, 'connected' | 'request'> = {
    connected: () => true,
    request: async (member, _kind, body) => {
      const request = decodeChangesRequest(body);
      const response =
        member === RELAY
          ? encodeChangesResponse(partOf(await tails.page(request), request))
          : await service.serve(READER, request);
      if (response.length > FRAME_BYTES) throw new Error('the response exceeds the frame limit');
      afterResponse();
      return response;
    },
  };
  const client: ReplicaClient = new ReplicaClient({
    member: READER,
    network: link as Network,
    holders: () => [HOLDER],
    isDistant: () => false,
  });
  return client;
}

const remoteHistory = (afterResponse?: () => unknown) =>
  new RemoteHistory(clientOf(afterResponse), () => groupId(1));

it.each([
  { source: 'a replica', relay: undefined },
  { source: 'a relay', relay: RELAY },
])('reads a commit that exceeds a frame from $source', async ({ relay }) => {
  const { batches, through } = await fetchPage(
    clientOf(),
    { group: groupId(1), ...DELETIONS, ...NOW },
    relay,
  );
  const local = readChanges(store, ns, DELETIONS.from, 1, DELETIONS.detail);
  expect([through, batches.map(({ events }) => events.map(({ id }) => id))]).toEqual([local.through, [IDS]]);
  expect(Buffer.compare(encodeChangeBatches(batches), encodeChangeBatches(local.batches))).toBe(0);
});

it.each([
  { source: 'a replica', relay: undefined },
  { source: 'a relay', relay: RELAY },
])('delivers a burst of several pages from $source without waiting for a timer', async ({ relay }) => {
  const [clock, client, sink] = [new SimClock(), clientOf(), new RecordingSink()];
  const source = new RemoteHistory(client, () => groupId(1));
  const tailer = new RemoteTailer({
    clock,
    random: { below: () => 0 },
    patienceMs: Infinity,
    page: async (request, waitMs) => {
      const page = await fetchPage(client, { group: groupId(1), ...request, ...NOW, waitMs }, relay);
      source.learn(ns, page);
      return page;
    },
    isLocal: () => false,
    isCarried: () => false,
    isDistant: () => false,
  });
  const hub = new WatchHub({
    source,
    clock,
    limits: WATCH_LIMITS,
    observer: SILENT_WATCH_OBSERVER,
    onWatched: (name, isWatched) => tailer.set(name, isWatched),
  });
  tailer.feed(hub);
  await source.open(ns, commitSeq(0));
  sink.attach(hub.subscribe({ ns, filter: {}, from: undefined, initial: false }, sink));
  const burst = IDS.slice(0, 9);
  for (const id of burst) put(id, 'x'.repeat(HISTORY_LIMITS.pageBytes / 3));
  // The time stands still, so neither a bookmark nor the end of a wait can make up for a missing request.
  while (clock.nextDueMs() === 0) {
    clock.advance(0);
    await setImmediate();
  }
  expect(sink.events().flatMap(({ data }) => (JSON.parse(data) as { id?: string }).id ?? [])).toEqual(burst);
});

it('returns no part of a commit that is compacted between two requests', async () => {
  const compact = () =>
    applyNext(store, { kind: 'compact', retentionMs: 1, retentionCommits: 1, limit: 1e3 }, 1);
  const page = await remoteHistory(compact).page(DELETIONS, NOW);
  expect(page).toMatchObject({
    batches: [],
    through: DELETIONS.from - 1,
    firstAvailable: DELETIONS.from + 1,
  });
});

it.each(['delete', 'put'] as const)('limits the objects that it holds for one commit of %ss', async (op) => {
  const ids = Array.from({ length: 100 }, (_, at) => `large-${at}`);
  for (const id of ids) put(id, 'x'.repeat(1e6));
  write(ids.map((id) => (op === 'put' ? putOf(id, '') : { op, id })));
  const request = { ...DELETIONS, from: readApplied(store).commitSeq };
  const expectLimited = ([batch]: readonly ChangeBatch[]): void => {
    const { events } = batch!;
    const labels = events.map((event) => [event.id, (op === 'put' ? event.replaced : event)?.type]);
    expect(labels).toEqual(ids.map((id) => [id, 't']));
    const megabytes = events.filter(({ replaced }) => replaced?.object).length;
    expect(Math.abs(megabytes - LIMITS.replacedBytes / 1e6)).toBeLessThan(4);
  };
  expectLimited(readChanges(store, ns, request.from, 1, request.detail).batches);
  expectLimited((await remoteHistory().page(request, NOW)).batches);
});

it('counts the versions that it reads for their labels towards the size of a page', () => {
  for (const id of IDS) put(id, 'x'.repeat(1e6));
  const from = commitSeq(readApplied(store).commitSeq + 1);
  for (const id of IDS) put(id, '');
  expect(readChanges(store, ns, from, 1e6, ReplacedDetail.labels).batches).toHaveLength(1);
});
