/**
 * Goal: every command passes the conditions of its rule, also after a stage has delayed it. Method: proposals over a
 * list of entries, whose outcomes the test decides.
 */
import { decodeCommand, encodeCommand } from '#codec';
import { type Command, type CommandOutcome, commitSeq, META_GROUP, StateError, type Term } from '#contracts';
import { MemoryStateStore } from '#testkit';
import { CLAIM_LEVEL, COMMAND_LEVEL } from '../protocol/levels';
import { DEFAULT_GROUP } from './default-group';
import { NamespaceOwnership } from './namespace-ownership';
import { type Proposal, Proposals, type Stage } from './proposals';

const ns = 'agent://a';
const NOW_MS = 5_000;
const DONE: CommandOutcome = { kind: 'done', commitSeq: commitSeq(1), results: [] };
const MOVED = { extras: { moved: true } };
const PUT: Command = {
  kind: 'write',
  ns,
  operations: [{ op: 'put', id: 'a', type: 't', bodyJson: '1', tags: {}, parents: [] }],
};
const CLAIM: Command = { kind: 'claim', ns, owner: 'o', ttlMs: 1, candidates: [] };
const FREEZE: Command = { kind: 'ownership', ns, generation: 1, state: 'frozen', seqFloor: commitSeq(0) };

interface Entry {
  readonly bytes: Uint8Array;
  readonly resolve: (outcome: CommandOutcome) => void;
  readonly reject: (error: Error) => void;
}

function newLeader({ stages = [] as Stage[], group = DEFAULT_GROUP } = {}) {
  const entries: Entry[] = [];
  const ownership = new NamespaceOwnership(group, new Map());
  const replica = {
    group,
    term: 1 as Term,
    isReadyLeader: true,
    ownership,
    store: new MemoryStateStore(),
    time: { nowMs: () => NOW_MS },
  };
  const node = { level: COMMAND_LEVEL, space: 'ok' as 'ok' | 'low', isSet: true, isAwaited: false };
  const proposals = new Proposals({
    replica,
    stages,
    append: (bytes) => new Promise((resolve, reject) => entries.push({ bytes, resolve, reject })),
    commandLevel: () => node.level,
    log: { space: () => node.space },
    time: node,
  });
  const submit = (command: Command, more: Partial<Proposal> = {}): Promise<CommandOutcome> =>
    proposals.submit({ command, deadlineMs: Infinity, ...more });
  const logged = (): Command[] => entries.map(({ bytes }) => decodeCommand(bytes).command);
  return { entries, replica, node, submit, logged };
}

test.each<Command>([
  PUT,
  CLAIM,
  { kind: 'lease', ns, action: 'acquire', key: 'k', owner: 'o', ttlMs: 1 },
  { kind: 'remove', ns, objects: [], hasMore: false },
  { kind: 'streams', ns, operations: [] },
  { kind: 'erasure', ns, filter: {} },
  { kind: 'trim', ns, retentionBytes: 1, limit: 1, limitBytes: 1 },
  { kind: 'indexes', ns, paths: [] },
  { kind: 'build', ns, limit: 1, limitBytes: 1 },
])('no $kind follows a freeze that is not applied yet', async (command) => {
  const { submit, logged } = newLeader();
  void submit(FREEZE);
  await expect(submit(command)).rejects.toMatchObject(MOVED);
  expect(logged()).toEqual([FREEZE]);
});

test('a write that a stage has delayed does not follow a freeze', async () => {
  const delay: Stage = {
    admit: (proposal, next) => (proposal.command === PUT ? Promise.resolve(proposal).then(next) : undefined),
  };
  const { submit, logged } = newLeader({ stages: [delay] });
  const write = submit(PUT);
  void submit(FREEZE);
  await expect(write).rejects.toMatchObject(MOVED);
  expect(logged()).toEqual([FREEZE]);
});

test('an expiry after a freeze skips the namespaces that are moving', () => {
  const { submit, logged } = newLeader();
  const expire = { kind: 'expire', limit: 1 } as const;
  for (const command of [expire, FREEZE, expire]) void submit(command);
  expect(logged()).toEqual([expire, FREEZE, { ...expire, servedOnly: true }]);
});

test('a freeze with an unknown outcome blocks writes until the term ends', async () => {
  const { submit, entries, replica, logged } = newLeader();
  const freeze = submit(FREEZE);
  entries[0]?.reject(new StateError('timeout', 'unknown'));
  await expect(freeze).rejects.toMatchObject({ code: 'timeout' });
  await expect(submit(PUT)).rejects.toMatchObject(MOVED);
  replica.term = 2 as Term;
  void submit(PUT);
  expect(logged()).toEqual([FREEZE, PUT]);
});

test('a freeze that was not written blocks no write', async () => {
  const { submit, entries, logged } = newLeader();
  const freeze = submit(FREEZE);
  entries[0]?.reject(new StateError('overloaded', 'refused'));
  await expect(freeze).rejects.toMatchObject({ code: 'overloaded' });
  void submit(PUT);
  expect(logged()).toEqual([FREEZE, PUT]);
});

test.each<[string, Command]>([
  ['cancellation', { ...FREEZE, generation: 2, state: 'owned' }],
  ['repetition', FREEZE],
  ['handover', { ...FREEZE, state: 'released' }],
])('a freeze in the log still blocks writes after a %s that was not written', async (_, command) => {
  const { submit, entries, logged } = newLeader();
  void submit(FREEZE);
  const refused = submit(command);
  entries[1]?.reject(new StateError('overloaded', 'refused'));
  await expect(refused).rejects.toMatchObject({ code: 'overloaded' });
  const write = submit(PUT).catch((error: unknown) => error);
  expect(logged()).toEqual([FREEZE, command]);
  expect(await write).toMatchObject(MOVED);
});

test('a leader that has not applied all earlier entries only accepts snapshots', async () => {
  const { submit, replica, logged } = newLeader();
  replica.isReadyLeader = false;
  for (const command of [PUT, FREEZE, { kind: 'expire', limit: 1 } as const])
    await expect(submit(command)).rejects.toMatchObject(MOVED);
  const snapshot = { kind: 'snapshot', snapshotId: 's', createdMs: 1, groups: [] } as const;
  void submit(snapshot);
  expect(logged()).toEqual([snapshot]);
});

test('a nearly full disk refuses puts, but neither deletes nor documents of the cluster', async () => {
  const [data, meta] = [newLeader(), newLeader({ group: META_GROUP })];
  data.node.space = meta.node.space = 'low';
  await expect(data.submit(PUT)).rejects.toMatchObject({ code: 'storage_full' });
  void data.submit({ kind: 'write', ns, operations: [{ op: 'delete', id: 'a' }] });
  void meta.submit(PUT);
  expect([data.entries.length, meta.entries.length]).toEqual([1, 1]);
});

test('a command waits for the upgrade of every node', async () => {
  const { submit, node, entries } = newLeader();
  node.level = CLAIM_LEVEL - 1;
  await expect(submit(CLAIM)).rejects.toThrow('Finish the upgrade');
  expect(entries).toEqual([]);
});

test("forwarded bytes enter the log without being encoded again, with the leader's time", async () => {
  const { submit, entries } = newLeader();
  const bytes = encodeCommand(PUT, 1);
  const outcome = submit(PUT, { bytes });
  expect(entries[0]?.bytes).toBe(bytes);
  expect(decodeCommand(bytes).tsMs).toBe(NOW_MS);
  entries[0]?.resolve(DONE);
  expect(await outcome).toBe(DONE);
});

test('a node that could not verify its clock accepts writes, but none with a time to live', async () => {
  const { node, submit, entries } = newLeader();
  node.isSet = false;
  const put = { op: 'put', id: 'a', type: 't', bodyJson: '1', tags: {}, parents: [] } as const;
  const expiring = submit({ kind: 'write', ns, operations: [{ ttlSeconds: 60, ...put }] });
  void submit({ kind: 'write', ns, operations: [put] });
  expect(entries).toHaveLength(1);
  await expect(expiring).rejects.toMatchObject({ code: 'not_ready' });
});
