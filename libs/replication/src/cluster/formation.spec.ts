import { createHash } from 'node:crypto';
import { type NodeName, StateError } from '#contracts';
import type { Clock } from '../ports';
import { encodeBody } from '../protocol/json-bodies';
import { COMMAND_LEVEL } from '../protocol/levels';
import { PeerKind } from '../protocol/peer-kinds';
import type { JoinResponse } from './cluster-messages';
import { type ConfiguredNode, Formation, type Introductions, join, KnownUnderAnotherDisk } from './formation';
import type { NodeIdentity } from './identity';

/** Goal: the first boot forms one cluster, or none. Method: real formations that send each other requests in memory. */

/** Every timer fires in the next turn of the event loop. */
const CLOCK: Clock = {
  wallMs: () => 0,
  monotonicMs: () => 0,
  soon: (task) => void setImmediate(task),
  after: (_, task) => {
    const turn = setImmediate(task);
    return () => clearImmediate(turn);
  },
};

const configured = (names: readonly string[], region = 'r'): readonly ConfiguredNode[] =>
  names.map((name) => ({ name: name as NodeName, host: name, port: 7400, region }));

class Boot {
  readonly progress: string[] = [];
  identity: NodeIdentity | undefined;
  stopped = false;
  readonly formation: Formation;

  constructor(
    private readonly world: Map<string, Boot>,
    readonly name: string,
    readonly incarnation: string,
    nodes: readonly ConfiguredNode[],
  ) {
    this.formation = new Formation({
      homeGroups: 1,
      name: name as NodeName,
      incarnation,
      nodes,
      introductions: introductionsOf(world),
      clock: CLOCK,
      digest: (bytes) => createHash('sha256').update(bytes).digest('hex'),
      onProgress: (what) => this.progress.push(what),
      stopped: () => this.stopped,
    });
  }

  /** Starts to respond to the other nodes, and to contact them. */
  async start(): Promise<NodeIdentity> {
    this.world.set(this.name, this);
    return (this.identity = await this.formation.run());
  }
}

function introductionsOf(world: ReadonlyMap<string, Boot>): Introductions {
  return {
    ask: async (address, kind, body) => {
      expect(kind).toBe(PeerKind.form);
      await new Promise(setImmediate);
      const asked = world.get(address.host);
      if (asked === undefined) throw new StateError('no_leader', 'the node is not running');
      return asked.formation.answer(body, asked.identity);
    },
  };
}

const NAMES = ['n1', 'n2', 'n3'];

test('all nodes derive the same cluster, and member ids follow the order of the names', async () => {
  const world = new Map<string, Boot>();
  const boots = NAMES.map((name, at) => {
    // Each node has the list in another order.
    const nodes = configured(at === 0 ? NAMES : [...NAMES].reverse());
    return new Boot(world, name, `disk-${name}`, nodes);
  });
  const identities = await Promise.all(boots.map((boot) => boot.start()));
  expect(new Set(identities.map(({ clusterId }) => clusterId)).size).toBe(1);
  // A new cluster uses the newest commands at once.
  for (const { founders } of identities)
    expect(founders.map(({ commandLevel }) => commandLevel)).toEqual([
      COMMAND_LEVEL,
      COMMAND_LEVEL,
      COMMAND_LEVEL,
    ]);
  expect(identities.map(({ member, founder, begun }) => [member, founder, begun])).toEqual([
    [1, true, false],
    [2, true, false],
    [3, true, false],
  ]);
  expect(identities[0]?.founders.map(({ name, incarnation }) => [name, incarnation])).toEqual(
    NAMES.map((name) => [name, `disk-${name}`]),
  );
});

test('no node starts before all have met, and each one reports once which nodes it waits for', async () => {
  const world = new Map<string, Boot>();
  const [first, second, third] = NAMES.map(
    (name) => new Boot(world, name, `disk-${name}`, configured(NAMES)),
  );
  if (!first || !second || !third) throw new Error('three nodes');
  const early = Promise.all([first.start(), second.start()]);
  for (let turn = 0; turn < 200; turn++) await new Promise(setImmediate);
  expect([first.identity, second.identity]).toEqual([undefined, undefined]);
  expect(first.progress.at(-1)).toBe('waiting for initial members: n3');
  expect(new Set(first.progress).size).toBe(first.progress.length);
  const last = await third.start();
  expect((await early).map(({ clusterId }) => clusterId)).toEqual([last.clusterId, last.clusterId]);
});

test('a slow node adopts the cluster that the others have formed', async () => {
  const world = new Map<string, Boot>();
  const boots = NAMES.map((name) => new Boot(world, name, `disk-${name}`, configured(NAMES)));
  const [identity] = await Promise.all(boots.map((boot) => boot.start()));
  // Its process ended before it had saved its identity, but its incarnation is on its disk.
  const again = await new Boot(world, 'n3', 'disk-n3', configured(NAMES)).start();
  expect([again.clusterId, again.member]).toEqual([identity?.clusterId, 3]);
});

test('a node with an emptied disk is rejected, because the cluster has recorded its old disk', async () => {
  const world = new Map<string, Boot>();
  const boots = NAMES.map((name) => new Boot(world, name, `disk-${name}`, configured(NAMES)));
  await Promise.all(boots.map((boot) => boot.start()));
  await expect(new Boot(world, 'n3', 'another', configured(NAMES)).start()).rejects.toThrow(
    KnownUnderAnotherDisk,
  );
});

test('other disks form another cluster', async () => {
  const ids = new Set<string>();
  for (const disk of ['a', 'b']) {
    const world = new Map<string, Boot>();
    const boots = NAMES.map((name) => new Boot(world, name, `${disk}-${name}`, configured(NAMES)));
    for (const { clusterId } of await Promise.all(boots.map((boot) => boot.start()))) ids.add(clusterId);
  }
  expect(ids.size).toBe(2);
});

test.each([
  ['names', configured(['n1', 'n2', 'n4'])],
  ['regions', configured(NAMES, 'elsewhere')],
  ['numbers of nodes', configured(['n1', 'n2'])],
])('different %s are rejected with an error that names both nodes', async (_, others) => {
  const world = new Map<string, Boot>();
  const first = new Boot(world, 'n1', 'disk-n1', configured(NAMES));
  const second = new Boot(world, 'n2', 'disk-n2', others);
  const ends = await Promise.allSettled([first.start(), second.start()]);
  for (const end of ends) {
    expect(end).toMatchObject({ status: 'rejected', reason: { code: 'conflict' } });
    expect(String((end as PromiseRejectedResult).reason)).toMatch(
      /of n1 and of n2 differ|of n2 and of n1 differ/,
    );
  }
});

test('an address that belongs to another node is rejected', async () => {
  const world = new Map<string, Boot>();
  world.set('n2', new Boot(world, 'n3', 'disk-n3', configured(NAMES)));
  const first = new Boot(world, 'n1', 'disk-n1', configured(NAMES));
  await expect(first.start()).rejects.toThrow('n2 at n2:7400, but that is the address of n3');
});

test('a stopping node ends the formation', async () => {
  const boot = new Boot(new Map(), 'n1', 'disk-n1', configured(NAMES));
  const running = boot.start();
  boot.stopped = true;
  await expect(running).rejects.toMatchObject({ code: 'draining' });
});

test('a joining node tries one address after the other until it is accepted', async () => {
  const asked: string[] = [];
  const progress: string[] = [];
  const answer: JoinResponse = { clusterId: 'c', member: 4 as never, peers: [] };
  const introductions: Introductions = {
    ask: (address, kind) => {
      asked.push(`${address.host} ${kind}`);
      return asked.length < 4
        ? Promise.reject(new StateError('no_leader', 'not now'))
        : Promise.resolve(encodeBody(answer));
    },
  };
  const question = { name: 'n4' as NodeName, incarnation: 'd', region: 'r', host: 'h', port: 1, httpUrl: '' };
  const addresses = ['a', 'b'].map((host) => ({ host, port: 1 }));
  const on = {
    introductions,
    clock: CLOCK,
    onProgress: (what: string) => progress.push(what),
    stopped: () => false,
  };
  expect(await join(question, addresses, on)).toEqual({
    clusterId: 'c',
    member: 4,
    name: 'n4',
    incarnation: 'd',
    founders: [],
    founder: false,
    begun: false,
  });
  expect(asked).toEqual(['a', 'b', 'a', 'b'].map((host) => `${host} ${PeerKind.join}`));
  const failures = ['a', 'b'].map((host) => `${host}:1 rejected the join request: not now`);
  expect(progress).toEqual(failures);
});
