import { StateError, memberId, type NodeName } from '#contracts';
import { NO_PEERS, NO_SETTINGS, PeerKind, join, type Clock, type Network } from '#replication';
import { LoneNode, type NodeRun } from './lone-node';

const SEED = Number(process.env['LAST_OF_A_REGION_SEED'] ?? 1);
const SEGMENT_BYTES = 16_384;
const NS = 'agent://pinned';
const REGION_OF: Readonly<Record<string, string>> = { 'node-1': 'local', 'node-2': 'eu' };
/** Simulated time that is sufficient to complete a removal, if nothing prevents it. */
const ENOUGH_MS = 3_000;
const LOOK_MS = 50;

/** A network on which the second node accepts connections but answers no request, like a hung process. */
const HANGING: Network = { ...NO_PEERS, connected: (member) => member === memberId(2) };

/** Runs timers on the next turn of the event loop, so that retries don't wait. */
const IMPATIENT: Clock = {
  wallMs: () => 0,
  monotonicMs: () => 0,
  after: (_, task) => {
    const turn = setImmediate(task);
    return () => clearImmediate(turn);
  },
  soon: (task) => void setImmediate(task),
};

/** Returns a cluster of a real node and a hung one, each alone in its region. */
async function twoRegions(): Promise<Cluster> {
  const host = new LoneNode(SEED, SEGMENT_BYTES, { network: HANGING });
  const run = await host.drive(host.boot());
  if (run === undefined) throw new Error('the node did not start');
  const [name, region] = ['node-2' as NodeName, 'eu'];
  const newcomer = { name, region, host: 'h', port: 2, incarnation: 'other', httpUrl: '' };
  const ask = (_: unknown, __: number, body: Uint8Array): Promise<Uint8Array> =>
    run.node.answerStranger(PeerKind.join, body);
  await host.drive(
    join(newcomer, [{ host: 'h', port: 1 }], {
      clock: IMPATIENT,
      introductions: { ask },
      onProgress: () => undefined,
      stopped: () => false,
    }),
  );
  return { host, run };
}

/** Returns the error code, or `undefined` if the work succeeded. */
const outcomeOf = (work: Promise<unknown>): Promise<string | undefined> =>
  work.then(
    () => undefined,
    (error: unknown) => {
      if (error instanceof StateError) return error.code;
      throw error;
    },
  );

interface Cluster {
  readonly host: LoneNode;
  readonly run: NodeRun;
}

type Request = (cluster: Cluster) => Promise<string | undefined>;

function pinning(...regions: readonly string[]): Request {
  return async ({ host, run: { node } }) => {
    let isOver = false;
    const settings = { ...NO_SETTINGS, regions, replicas: regions.length };
    const set = outcomeOf(node.engine.namespaces.set(NS, settings)).finally(() => (isOver = true));
    // The move never completes if no node responds. It is enough that it was written.
    const written = new Promise<undefined>((resolve) => {
      const look = (): void => {
        if (node.directory.namespaces.has(NS)) resolve(undefined);
        else if (!isOver && host.isUp) setImmediate(look);
      };
      look();
    });
    return Promise.race([set, written]);
  };
}

const removing =
  (name: string): Request =>
  ({ run }) =>
    outcomeOf(run.node.admin.removeNode(name));

/**
 * Starts the second request `later` disk operations after the first. Returns both outcomes, and whether the first was
 * done by then.
 */
async function beginTogether(
  cluster: Cluster,
  [first, second]: readonly [Request, Request],
  later: number,
): Promise<{ readonly outcomes: readonly (string | undefined)[]; readonly isOver: boolean }> {
  let isOver = false;
  const { host } = cluster;
  const one = first(cluster).finally(() => (isOver = true));
  await host.drive(one, host.disk.history.length + later);
  const wasOver = isOver;
  const outcomes = await host.drive(Promise.all([one, second(cluster)]));
  return { outcomes: outcomes ?? [], isOver: wasOver };
}

/** Lets the cluster run for a while. */
async function runForAWhile(host: LoneNode): Promise<void> {
  for (let passedMs = 0; passedMs < ENOUGH_MS; passedMs += LOOK_MS) {
    host.passTime(LOOK_MS);
    await host.drive(new Promise((resolve) => setImmediate(resolve)));
  }
}

async function runUntil(holds: () => boolean): Promise<void> {
  while (!holds()) await new Promise((resolve) => setImmediate(resolve));
}

/**
 * Goal: the removal of a region's last node and a concurrent pin of a namespace to that region never both succeed,
 * and a rejected removal leaves the node active. Method: a real node. One request starts after each disk operation
 * that the other causes.
 */
test.each(Object.entries(REGION_OF))(
  '%s is removed while a namespace is pinned to %s',
  async (name, region) => {
    const requests = [pinning(region), removing(name)] as const;
    const seen = new Set<string>();
    for (const order of [requests, [requests[1], requests[0]] as const]) {
      for (let later = 0, isOver = false; !isOver; later++) {
        const cluster = await twoRegions();
        const { node } = cluster.run;
        const begun = await beginTogether(cluster, order, later);
        ({ isOver } = begun);
        await runForAWhile(cluster.host);
        await cluster.host.crash(false);
        const [pinned, removed] = order === requests ? begun.outcomes : begun.outcomes.toReversed();
        const document = node.directory.namespaces.get(NS);
        const state = [...node.directory.nodes.values()].find((one) => one.name === name)?.state;
        const at = `seed ${SEED}, ${order === requests ? 'pinned' : 'removed'} first, ${later} operations between`;
        const facts = { at, pinned, isPinned: document !== undefined, removed, isThere: state === 'active' };
        expect(facts).toEqual({
          at,
          pinned: facts.isPinned ? undefined : (expect.any(String) as string),
          isPinned: removed === 'conflict',
          removed: facts.isPinned ? 'conflict' : undefined,
          isThere: removed === 'conflict',
        });
        seen.add(`${pinned} ${removed}`);
      }
    }
    expect([...seen].sort()).toEqual(['invalid_request undefined', 'undefined conflict']);
  },
);

/** Goal: a lost region blocks neither a namespace that was moving there nor the removal of its nodes. */
test('a move to a lost region can be cancelled, and its node removed', async () => {
  const cluster = await twoRegions();
  const { host, run } = cluster;
  const { node } = run;
  // First the node must announce its release, which has to support cancelling.
  await runForAWhile(host);
  await host.drive(pinning('eu')(cluster));
  expect(await host.drive(outcomeOf(node.admin.removeNode('node-2')))).toBe('conflict');
  expect(await host.drive(outcomeOf(node.engine.namespaces.set(NS, NO_SETTINGS)))).toBeUndefined();
  const operation = { op: 'put', id: 'a', type: 'thing', bodyJson: '1', tags: {}, parents: [] } as const;
  const write = node.engine.write({ kind: 'write', ns: NS, operations: [operation] }, { timeoutMs: 5_000 });
  expect(await host.drive(write)).toMatchObject({ kind: 'done' });
  expect(await host.drive(outcomeOf(node.admin.removeNode('node-2')))).toBeUndefined();
  await runForAWhile(host);
  expect(node.directory.nodes.get(memberId(2))?.state).toBe('removed');
  expect(node.directory.namespaces.get(NS)).toMatchObject({ erasing: [], purging: [] });
  await host.crash(false);
});

/**
 * Goal: a group that other regions may hold too doesn't block the removal of a lost node, even if the group can't
 * elect a leader.
 */
test('a lost node is removed although a group without namespaces needs its vote', async () => {
  const cluster = await twoRegions();
  const { host, run } = cluster;
  const { node } = run;
  await runForAWhile(host);
  await host.drive(pinning('eu', 'local')(cluster));
  expect([...node.directory.groups.values()].at(-1)?.founders).toEqual([1, 2]);
  expect(await host.drive(outcomeOf(node.engine.namespaces.set(NS, NO_SETTINGS)))).toBeUndefined();
  expect(await host.drive(outcomeOf(node.admin.removeNode('node-2')))).toBeUndefined();
  await runForAWhile(host);
  expect(node.directory.nodes.get(memberId(2))?.state).toBe('removed');
  expect(node.directory.namespaces.get(NS)).toMatchObject({ erasing: [], purging: [] });
  await host.crash(false);
});

/** Goal: a lost group doesn't make a node unready that serves others, but a starting node first waits for it. */
test('a node is ready although one of its groups has lost its majority', async () => {
  const cluster = await twoRegions();
  const { host, run } = cluster;
  await runForAWhile(host);
  await host.drive(pinning('eu', 'local')(cluster));
  const lost = { name: `group_${[...run.node.directory.groups.keys()].at(-1)}`, detail: 'no leader known' };
  const unready = ({ node }: NodeRun): object[] => node.engine.readiness().filter(({ ok }) => !ok);
  await host.drive(runUntil(() => run.node.replicas().length === 3));
  expect(unready(run)).toEqual([{ ...lost, ok: false }]);
  await host.drive(runUntil(() => unready(run).length === 0));
  expect(run.node.engine.readiness()).toContainEqual({ ...lost, ok: true });
  await host.crash(false);
  const again = (await host.drive(host.boot())) as NodeRun;
  expect(unready(again)).toEqual([{ ...lost, ok: false }]);
  await host.drive(runUntil(() => unready(again).length === 0));
  await host.crash(false);
});
