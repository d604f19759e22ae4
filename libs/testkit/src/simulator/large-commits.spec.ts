/**
 * Goal: the work that follows a large commit is spread over several turns, with the same results. Method: count the work of a
 * real node on a simulated disk.
 */
import { decodeUtf8 } from '#codec';
import { type ClaimFilter, type Operation, StateError, type WriteCommand } from '#contracts';
import { FreeObjects, readFeed } from '#state-machine';
import { MemoryStateStore } from '../memory-state-store';
import { applyNext } from '../state-replay';
import { LoneNode, type NodeRun } from './lone-node';

const ns = 'agent://team';
const TIMEOUT = { timeoutMs: 5_000 };
const OBJECTS = 4_500;

let host: LoneNode;
let run: NodeRun;

const claim = (filter: ClaimFilter) =>
  run.node.engine.claim(
    { ns, filter, owner: 'w', ttlMs: 10_000, limit: 1, waitMs: 0 },
    { ...TIMEOUT, signal: new AbortController().signal },
  );

function putsOf(count: number): WriteCommand {
  const put = (id: string): Operation => ({ op: 'put', id, type: 't', bodyJson: '1', tags: {}, parents: [] });
  const operations = Array.from({ length: count }, (_, at) => put(`${at}`));
  return { kind: 'write', ns, operations };
}

const writeMany = (count: number) => host.drive(run.node.engine.write(putsOf(count), TIMEOUT));

beforeEach(async () => {
  host = new LoneNode(1, 4_194_304);
  run = (await host.drive(host.boot())) as NodeRun;
  // Claims and feeds need every node's document to state that it supports them.
  while ((await host.drive(claim({}).catch((error: unknown) => error))) instanceof StateError)
    host.passTime(100);
  await writeMany(1);
});
afterEach(() => jest.restoreAllMocks());

it('finds an object for a claim without examining every changed one', async () => {
  expect(await host.drive(claim({ prefix: '44' }))).toMatchObject({ results: [] });
  const find = jest.spyOn(FreeObjects.prototype, 'find');
  await writeMany(OBJECTS);
  // The queues are updated in the next turn.
  await new Promise(setImmediate);
  expect(await host.drive(claim({ prefix: '44' }))).toMatchObject({
    results: [{}, { lease: { key: '44' } }],
  });
  expect(find.mock.calls.length).toBeLessThan(10);
});

it('returns the whole commit in one page of a feed, which takes several turns', async () => {
  const options = { ...TIMEOUT, consistency: { kind: 'linearizable' } } as const;
  const read = async (from: string) => {
    const response = await host.drive(
      run.node.engine.read({ kind: 'feed', ns, from, maxBytes: 1_000 }, options),
    );
    const outcome = response?.outcome;
    if (outcome?.kind !== 'stream') throw new Error(`expected a page, got ${outcome?.kind}`);
    return outcome;
  };
  const { next } = await read('now');
  await writeMany(OBJECTS);
  const { data, isAtEnd } = await read(next);
  const messages = JSON.parse(`[${decodeUtf8(Buffer.concat(data)).slice(0, -1)}]`) as { key: string }[];
  expect([messages.map(({ key }) => Number(key)), isAtEnd]).toEqual([[...new Array(OBJECTS).keys()], true]);
  const store = new MemoryStateStore();
  applyNext(store, putsOf(OBJECTS));
  const pauses = [...readFeed(store, { kind: 'feed', ns, from: `${'0'.repeat(16)}_0`, maxBytes: 1_000 })];
  expect(pauses.length).toBeGreaterThanOrEqual(4);
});
