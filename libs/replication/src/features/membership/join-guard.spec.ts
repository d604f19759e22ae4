import { META_GROUP, groupId, memberId, type LogIndex, type Term } from '#contracts';
import type { NodeStatus } from '../../protocol/node-status';
import type { Replica } from '../../group/replica';
import { JoinGuard } from './join-guard';

/**
 * Goal: a node may only join a group after it has reported, to this leader in this term and configuration, that it has
 * no replica of the group. Method: hand-written responses.
 */
const GROUP = groupId(1);
const NODE = memberId(4);

const leading = (term: number, configuredAt: number): Replica =>
  ({
    group: GROUP,
    configured: { at: configuredAt as LogIndex },
    status: () => ({ term: term as Term }),
  }) as unknown as Replica;

const holding = (group: number, voters: readonly number[], region = 'eu'): NodeStatus =>
  ({
    member: NODE,
    region,
    space: 'ok',
    replicas: [{ group, configuration: { voters } }],
  }) as unknown as NodeStatus;

/** Requests a node's status, and returns after the response has arrived. */
async function afterResponse(answer: NodeStatus | undefined, hasRoom = true): Promise<JoinGuard> {
  const joinGuard = new JoinGuard(
    () => Promise.resolve(answer),
    () => undefined,
    (_, region) => region === 'eu',
    () => Promise.resolve(hasRoom),
  );
  expect(joinGuard.mayJoin(leading(2, 5), NODE)).toBe(false);
  await new Promise((resolve) => setImmediate(resolve));
  return joinGuard;
}

test('a node without a replica of the group, or with one that has no configuration yet, may join', async () => {
  for (const answer of [holding(META_GROUP, [1, 2]), holding(GROUP, [])]) {
    expect((await afterResponse(answer)).mayJoin(leading(2, 5), NODE)).toBe(true);
  }
});

test('a node that still holds a replica, or does not respond, may not join', async () => {
  for (const answer of [holding(GROUP, [1, 2]), undefined]) {
    expect((await afterResponse(answer)).mayJoin(leading(2, 5), NODE)).toBe(false);
  }
});

test('a node without room for the group may not join', async () => {
  expect((await afterResponse(holding(META_GROUP, []), false)).mayJoin(leading(2, 5), NODE)).toBe(false);
});

test('a response is only valid for its term, its configuration and its node', async () => {
  const joinGuard = await afterResponse(holding(META_GROUP, []));
  expect(joinGuard.mayJoin(leading(3, 5), NODE)).toBe(false);
  expect(joinGuard.mayJoin(leading(2, 6), NODE)).toBe(false);
  expect(joinGuard.mayJoin(leading(2, 5), memberId(5))).toBe(false);
});

test('a node that was restarted in a region that may not hold the group may not join', async () => {
  expect((await afterResponse(holding(META_GROUP, [1, 2], 'us'))).mayJoin(leading(2, 5), NODE)).toBe(false);
});
