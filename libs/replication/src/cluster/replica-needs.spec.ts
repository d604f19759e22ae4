/** Goal: an outdated state is only deleted while the other voters have its writes and form a quorum. */
import { groupId, memberId } from '#contracts';
import type { NodeStatus } from '../protocol/node-status';
import { isStateDispensable, needsReplica } from './replica-needs';

const GROUP = groupId(1);
const OUTDATED = memberId(3);
const FLOOR = 50;

function status(member: number, replica: object = {}, node: object = {}): NodeStatus {
  const configuration = { voters: [1, 2, 3], votersOutgoing: [] };
  const role = member === 1 ? 'leader' : 'follower';
  const applied = member === OUTDATED ? 10 : 100;
  const held = { group: GROUP, role, leader: 1, term: 2, applied, floor: FLOOR, configuration, ...replica };
  return { member, replicas: [held], ...node } as unknown as NodeStatus;
}

const joint = { configuration: { voters: [1, 2, 3], votersOutgoing: [1, 3, 4] } };
const damaged = { damaged: [{ group: GROUP }] };

test.each([
  ['both other voters are up to date', [status(1), status(2)], true, false],
  ['a voter is down', [status(1)], false, true],
  ['a voter is outdated, too', [status(1), status(2, { applied: FLOOR - 1 })], false, false],
  ['a voter is damaged', [status(1), status(2, {}, damaged)], false, true],
  ['a voter has a full disk', [status(1), status(2, { health: 'disk_full' })], false, true],
  ['a voter is in a later term', [status(1), status(2, { term: 3 })], false, false],
  ['the log of the leader continues the state', [status(1, { floor: 10 }), status(2)], false, false],
  ['the outgoing voters have no quorum', [status(1, joint), status(2, joint)], false, true],
])('when %s', (_, others, isDispensable, isNeeded) => {
  const statuses = [...others, status(OUTDATED)];
  expect(isStateDispensable(GROUP, OUTDATED, statuses)).toBe(isDispensable);
  expect(needsReplica(GROUP, OUTDATED, statuses)).toBe(isNeeded);
});
