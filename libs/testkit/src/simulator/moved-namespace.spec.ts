import { META_GROUP, StateError, type CommitSeq, type Term } from '#contracts';
import { DEFAULT_GROUP, NO_SETTINGS } from '#replication';
import { SseParser } from '../sse';
import { LoneNode, type NodeRun } from './lone-node';
import { SeededStream } from './random';

const SEED = Number(process.env['MOVED_NAMESPACE_SEED'] ?? 1);
const SEGMENT_BYTES = 65_536;
const MOVED = 'agent://moved';
const OTHER = 'agent://other';
/** Settings that place a namespace in a second group on the same node. */
const ELSEWHERE = { ...NO_SETTINGS, replicas: 2 };

async function put(
  { node }: NodeRun,
  ns: string,
  ids: readonly string[],
  ttlSeconds?: number,
): Promise<CommitSeq> {
  const operations = ids.map((id) => {
    const operation = { op: 'put', id, type: 'thing', bodyJson: '1', tags: {}, parents: [] } as const;
    return ttlSeconds === undefined ? operation : { ...operation, ttlSeconds };
  });
  const outcome = await node.engine.write({ kind: 'write', ns, operations }, { timeoutMs: 60_000 });
  if (outcome.kind === 'rejected') throw new Error(outcome.detail);
  return outcome.commitSeq;
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Gives simulated time the turns it needs to advance, which it only does while the disk is idle. */
async function turns(): Promise<void> {
  for (let at = 0; at < 50; at++) await turn();
}

async function idsOf({ node }: NodeRun): Promise<readonly string[]> {
  const { outcome } = await node.engine.read(
    { kind: 'list', ns: MOVED, limit: 1_000 },
    { consistency: { kind: 'linearizable' }, timeoutMs: 60_000 },
  );
  if (outcome.kind !== 'page') throw new Error(`the list returned ${outcome.kind}`);
  return outcome.objects.map((json) => (JSON.parse(Buffer.from(json).toString()) as { id: string }).id);
}

/**
 * Goal: a watcher that resumes after a move receives every later write. Method: clients write to the old group all
 * the time, and objects that it has not erased yet expire there.
 */
test('a watcher misses no event of a namespace that has moved', async () => {
  const host = new LoneNode(SEED, SEGMENT_BYTES);
  const run = (await host.drive(host.boot())) as NodeRun;
  const { node } = run;
  // Enough rows that the old group needs several steps to erase them.
  for (let batch = 0; batch < 12; batch++) {
    const ids = Array.from({ length: 128 }, (_, at) => `a${batch}-${at}`);
    await host.drive(put(run, MOVED, ids));
  }
  await host.drive(put(run, MOVED, ['z0', 'z1', 'z2'], 30));
  const document = (): ReturnType<typeof node.directory.namespaces.get> =>
    node.directory.namespaces.get(MOVED);
  const positionOf = (wanted: number): number =>
    node.replicas().find(({ group }) => group === wanted)?.commitSeq ?? 0;
  const seen: string[] = [];
  const parser = new SseParser();
  const scenario = async (): Promise<void> => {
    const set = node.engine.namespaces.set(MOVED, ELSEWHERE);
    while (document()?.movingTo === undefined) await turn();
    while (document()?.movingTo !== undefined) {
      await put(run, OTHER, ['o']);
      await turns();
    }
    expect(document()?.erasing).toEqual([DEFAULT_GROUP]);
    for (let at = 0; at < 20; at++) await put(run, OTHER, ['o']);
    expect(positionOf(DEFAULT_GROUP)).toBeGreaterThan(positionOf(document()?.group ?? 0));
    await node.engine.watch(
      { ns: MOVED, filter: {}, initial: false },
      {
        write: (chunk) => {
          for (const { data } of parser.push(chunk)) {
            const event = JSON.parse(data) as { type: string; id: string };
            if (event.type === 'PUT') seen.push(event.id);
          }
          return true;
        },
        end: (cause) => void seen.push(`end: ${cause}`),
      },
    );
    host.passTime(31_000);
    await turns();
    for (let at = 0; at < 5; at++) await put(run, MOVED, [`after-${at}`]);
    while (seen.length < 5) await turn();
    await set;
  };
  await host.drive(scenario());
  expect(seen).toEqual([0, 1, 2, 3, 4].map((at) => `after-${at}`));
}, 60_000);

/**
 * Goal: a snapshot that never completes doesn't delay the erasure of a namespace that has moved. Method: only one of the
 * two groups receives the snapshot command, as if the other one had no leader.
 */
test('a namespace that has moved is erased although an older snapshot is incomplete', async () => {
  const host = new LoneNode(SEED, SEGMENT_BYTES);
  const run = (await host.drive(host.boot())) as NodeRun;
  const { node } = run;
  await host.drive(put(run, MOVED, ['a']));
  const groups = [META_GROUP, DEFAULT_GROUP];
  const command = { kind: 'snapshot', snapshotId: 'snap-incomplete', createdMs: 1, groups } as const;
  const told = node['context'].driver.get(DEFAULT_GROUP)?.proposals.submit({ command, deadlineMs: Infinity });
  expect(await host.drive(Promise.resolve(told))).toMatchObject({ kind: 'done' });
  const startMs = host.nowMs;
  const isErased = async (): Promise<void> => {
    await node.engine.namespaces.set(MOVED, ELSEWHERE);
    while (node.directory.unsettled().next().done !== true) await turn();
  };
  await host.drive(isErased());
  // An incomplete snapshot would only end after ten minutes.
  expect(host.nowMs - startMs).toBeLessThan(300_000);
});

/**
 * Goal: a move can be cancelled at any moment, with a crash at any moment, and the namespace ends up complete in
 * exactly one group. Method: the operator cancels after each disk operation that the move causes. The process dies a
 * random number of operations later.
 */
test('a move can be cancelled at any point, even during a crash', async () => {
  const random = new SeededStream(SEED);
  const outcomes = new Set<string>();
  for (let later = 0, isOver = false; !isOver; later++) {
    const host = new LoneNode(SEED, SEGMENT_BYTES);
    let run = (await host.drive(host.boot())) as NodeRun;
    await host.drive(put(run, MOVED, ['before']));
    const moving = run.node.engine.namespaces.set(MOVED, ELSEWHERE);
    moving.catch(() => undefined);
    isOver = (await host.drive(moving, host.disk.history.length + later)) !== undefined;
    const isMoving = run.node.directory.namespaces.get(MOVED)?.movingTo !== undefined;
    const cancelled = run.node.engine.namespaces.set(MOVED, NO_SETTINGS).then(
      () => 'cancelled',
      (error: unknown) => {
        if (!(error instanceof StateError)) throw error;
        return error.code;
      },
    );
    const outcome = await host.drive(cancelled, host.disk.history.length + random.below(120));
    outcomes.add(`${isMoving ? 'moving' : 'not moving'}: ${outcome ?? 'unknown'}`);
    await host.crash(false);
    run = (await host.drive(host.boot())) as NodeRun;
    const { directory } = run.node;
    const isSettled = async (): Promise<void> => {
      while (directory.unsettled().next().done !== true) await turn();
    };
    const at = `seed ${SEED}, ${later} operations later`;
    await host.drive(put(run, MOVED, ['after']));
    await host.drive(isSettled());
    expect({ at, ids: await host.drive(idsOf(run)) }).toEqual({ at, ids: ['after', 'before'] });
    const { group, settings } = directory.namespaces.get(MOVED) ?? {};
    expect({ at, isBack: group === DEFAULT_GROUP }).toEqual({
      at,
      isBack: settings?.replicas === undefined,
    });
    if (outcome === 'cancelled') expect({ at, group }).toEqual({ at, group: DEFAULT_GROUP });
    await host.crash(false);
  }
  expect([...outcomes]).toContain('moving: cancelled');
}, 120_000);

/** Goal: writes wait only for the end of a move, also if its target has an election during the copy. */
test('a copy that an election interrupts starts again while the namespace takes writes', async () => {
  const host = new LoneNode(SEED, SEGMENT_BYTES);
  const run = (await host.drive(host.boot())) as NodeRun;
  const { node } = run;
  const { driver } = node['context'];
  const ids = Array.from({ length: 20 }, (_, at) => `large-${String(at).padStart(2, '0')}`);
  const bodyJson = JSON.stringify('x'.repeat(200_000));
  for (const id of ids) {
    const operations = [{ op: 'put', id, type: 'thing', bodyJson, tags: {}, parents: [] }] as const;
    await host.drive(node.engine.write({ kind: 'write', ns: MOVED, operations }, { timeoutMs: 60_000 }));
  }
  const movingTo = () => node.directory.namespaces.get(MOVED)?.movingTo;
  const entriesWhileFrozen = async (): Promise<number> => {
    const set = node.engine.namespaces.set(MOVED, ELSEWHERE);
    while (driver.get(movingTo() ?? META_GROUP)?.ownership.get(MOVED)?.state !== 'loading') await turn();
    const target = driver.get(movingTo()!)!;
    const begun = target.applied;
    while (target.applied < begun + 3) await turn();
    target.advanceTerm((target.term + 1) as Term);
    while (driver.get(DEFAULT_GROUP)?.ownership.stateOf(MOVED) === 'owned') await turn();
    const frozenAt = target.applied;
    while (movingTo() !== undefined) await turn();
    await set;
    return target.applied - frozenAt;
  };
  // A copy of all objects takes more than 15 entries.
  expect(await host.drive(entriesWhileFrozen())).toBeLessThan(5);
  expect(await host.drive(idsOf(run))).toHaveLength(ids.length);
}, 60_000);
