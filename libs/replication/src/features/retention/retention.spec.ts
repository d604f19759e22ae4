import { decodeCommand, encodeCommand } from '#codec';
import { type CommitSeq, EntryKind, groupId, type LogEntry, type LogIndex, type Term } from '#contracts';
import { ApplyBatch, type Ownership } from '#state-machine';
import { MemoryStateStore, sha256, SimClock, SimJobs } from '#testkit';
import type { StateFollower } from '../../group/applied-state';
import { NamespaceOwnership } from '../../group/namespace-ownership';
import { Proposals } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import { rollForward } from '../../restore/roll-forward';
import { Retention } from './retention';

const ROUND_MS = 500;
const KEPT_COMMITS = 1;
/** Time of the commands in the log: shortly before the test's clock starts. */
const WRITTEN_MS = 1_699_999_999_800;

const put = (index: number, ttlSeconds?: number, notBeforeMs?: number): LogEntry => ({
  index: index as LogIndex,
  term: 1 as Term,
  kind: EntryKind.normal,
  data: encodeCommand(
    {
      kind: 'write',
      ns: 'agent://kept',
      operations: [
        {
          op: 'put',
          id: `o-${index}`,
          type: 'thing',
          bodyJson: '1',
          tags: {},
          parents: [],
          ttlSeconds,
          notBeforeMs,
        },
      ],
    },
    WRITTEN_MS,
  ),
});

interface Led {
  readonly isReadyLeader: boolean;
  readonly ownerships?: ReadonlyMap<string, Ownership>;
  readonly commandLevel?: number;
}

/** Starts the retention of a leader on a test clock; returns the commands that it proposes. */
async function startRetention(
  entries: LogEntry[],
  { isReadyLeader, ownerships = new Map(), commandLevel = 2 }: Led,
) {
  const store = new MemoryStateStore();
  await rollForward({ store, digest: sha256, entries, target: { kind: 'latest' } });
  const proposed: string[] = [];
  const clock = new SimClock();
  const time = { nowMs: () => clock.wallMs(), isSet: true, isAwaited: false };
  const led = {
    time,
    appliedTimeMs: WRITTEN_MS,
    isReadyLeader,
    isLeader: true,
    group: groupId(1),
    commitSeq: entries.length as CommitSeq,
    applied: entries.length as LogIndex,

    ownership: new NamespaceOwnership(groupId(1), ownerships),
    store,
    term: 1 as Term,
  };
  const proposals = new Proposals({
    replica: led,
    append: (bytes) => {
      const { command } = decodeCommand(bytes);
      proposed.push('servedOnly' in command ? `${command.kind} served` : command.kind);
      return Promise.resolve({ kind: 'rejected', code: 'conflict', detail: '' });
    },
    stages: [],
    commandLevel: () => commandLevel,
    log: { space: () => 'ok' },
    time,
  });
  const followers = new Set<StateFollower>();
  const follow = (follower: StateFollower) => {
    followers.add(follower);
    return () => followers.delete(follower);
  };
  const apply = ({ index, term, data }: LogEntry): void => {
    const batch = new ApplyBatch(store, sha256);
    batch.apply(index, term, data);
    const writes = batch.finish();
    store.write(writes);
    for (const follower of followers) follower.wrote(writes);
  };
  const replica = { ...led, proposals, follow } as unknown as Replica;
  const jobs = new SimJobs(clock);
  const retention = new Retention({
    jobs,
    driver: { all: () => [replica].values(), get: () => replica },
    trimming: { check: () => Promise.resolve(), due: () => undefined },
    clock,
    time,
    intervalMs: ROUND_MS,
    retentionOf: () => ({ retentionMs: 10 * 365 * 86_400_000, retentionCommits: KEPT_COMMITS }),
  });
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms);
    if (ms === ROUND_MS) jobs.tick();
    await new Promise(setImmediate);
    expect(jobs.warnings).toEqual([]);
  };
  const stop = async () => {
    await jobs.stop();
    retention.closeUnusedAlarms();
  };
  return { proposed, pass, stop, apply, clock, followers };
}

/** Returns the commands that a leader with too much history proposes in two rounds. */
async function proposedBy(replica: Led): Promise<string[]> {
  const { proposed, pass, stop } = await startRetention(
    [1, 2, 3].map((index) => put(index)),
    replica,
  );
  for (let round = 0; round < 2; round++) await pass(ROUND_MS);
  await stop();
  return proposed;
}

/**
 * Goal: a leader's own removals never follow a freeze that it has not applied yet. Method: a leader with too much
 * history, before and after it has applied an entry of its own term.
 */
test('a leader that has not applied all earlier entries removes nothing', async () => {
  expect(await proposedBy({ isReadyLeader: false })).toEqual([]);
});

test('a leader that has applied them removes old history', async () => {
  expect(await proposedBy({ isReadyLeader: true })).toEqual(['compact', 'compact']);
});

/**
 * Goal: for clients a TTL ends on time, although reads compare it with the log's time. Method: a TTL that ends between
 * two rounds.
 */
test('a leader proposes an expiry when it is due, not in the next round', async () => {
  const { proposed, pass, stop } = await startRetention([put(1, 1)], { isReadyLeader: true });
  await pass(ROUND_MS);
  await pass(299);
  expect(proposed).toEqual([]);
  await pass(1);
  await stop();
  expect(proposed).toEqual(['expire']);
});

/** Goal: a short sleep of a run ends on time. Method: timers that are set after a round, and due before the next. */
test('a leader proposes an expiry for a timer that is shorter than a round', async () => {
  const { proposed, pass, stop, apply, clock, followers } = await startRetention([put(1)], {
    isReadyLeader: true,
  });
  await pass(ROUND_MS);
  apply(put(2, undefined, clock.wallMs() + 100));
  apply(put(3, undefined, clock.wallMs() + 10));
  await pass(9);
  expect(proposed).toEqual([]);
  await pass(1);
  await stop();
  expect([proposed, followers.size]).toEqual([['expire'], 0]);
});

test.each([
  ['agent://kept', ['compact served', 'compact served']],
  ['agent://erased', ['compact', 'compact']],
] as const)(
  'rows of a namespace that has moved away are kept until they are erased: %s',
  async (ns, expected) => {
    const ownerships = new Map([[ns, { generation: 1, state: 'released' as const }]]);
    expect(await proposedBy({ isReadyLeader: true, ownerships })).toEqual(expected);
    // Replicas of the previous version can't read the new command.
    const before = await proposedBy({ isReadyLeader: true, ownerships, commandLevel: 1 });
    expect(before).toEqual(expected.filter((command) => command === 'compact'));
  },
);
