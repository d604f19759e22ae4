import { META_GROUP, groupId, memberId } from '#contracts';
import type { NodeStatus, ReplicaStatus } from '../../protocol/node-status';
import { nextHandover } from './leader-balance';

/** Goal: leaders are spread, one step at a time, over nodes that can lead. Method: hand-written statuses. */

/**
 * `1: *1 *2 3` is member 1, which leads groups 1 and 2 and follows in group 3. Members 1, 2 and 3 vote in all groups.
 */
function status(line: string, space: 'ok' | 'low' = 'ok', matches: Record<number, number> = {}): NodeStatus {
  const [member = '', groups = ''] = line.split(': ');
  const replicas = groups.split(' ').map((text) => {
    const group = groupId(Number(text.replace('*', '')));
    return {
      group,
      role: text.startsWith('*') ? 'leader' : 'follower',
      commit: 1_000,
      configuration: { voters: [1, 2, 3] },
      matches: [1, 2, 3].map((one) => ({ member: one, match: matches[one] ?? 1_000 })),
    } as unknown as ReplicaStatus;
  });
  return { member: memberId(Number(member)), space, replicas } as unknown as NodeStatus;
}

function steps(statuses: NodeStatus[]): readonly string[] {
  const taken: string[] = [];
  for (let next = nextHandover(statuses); next !== undefined; next = nextHandover(statuses)) {
    const { group, from, to } = next;
    taken.push(`${group}: ${from} > ${to}`);
    for (const { member, replicas } of statuses) {
      for (const replica of replicas) {
        if (replica.group !== group) continue;
        Object.assign(replica, { role: member === to ? 'leader' : 'follower' });
      }
    }
    if (taken.length > 20) throw new Error('the steps never end');
  }
  return taken;
}

test('a node that leads all groups hands the others their shares, and then the steps end', () => {
  expect(steps([status('1: *1 *2 *3'), status('2: 1 2 3'), status('3: 1 2 3')])).toEqual([
    '1: 1 > 2',
    '2: 1 > 3',
  ]);
  expect(steps([status('1: *1 *2'), status('2: 1 2 *3'), status('3: 1 2 3')])).toEqual(['1: 1 > 3']);
  expect(steps([status('1: *1 *2'), status('2: 1 2 *3')])).toEqual([]);
});

test('a new node gets some groups; the meta group does not move', () => {
  const everyone = [status('1: *1 *2'), status('2: *3 *4 1 2'), status('3: 1 2 3 4')];
  expect(steps(everyone).length).toBe(1);
  expect(steps([status(`1: *${META_GROUP} *1`), status('2: 1'), status('3: 1')])).toEqual([]);
});

test('a node gets no group if its disk is nearly full, if it is behind, or if it is no voter', () => {
  expect(steps([status('1: *1 *2'), status('2: 1 2', 'low'), status('3: 1 2')])).toEqual(['1: 1 > 3']);
  const slow = { 2: 100 };
  expect(steps([status('1: *1 *2', 'ok', slow), status('2: 1 2'), status('3: 1 2')])).toEqual(['1: 1 > 3']);
  expect(steps([status('1: *1 *2'), status('4: 1 2')])).toEqual([]);
});

function loaded(line: string, writes: Record<number, number>): NodeStatus {
  const loads = Object.entries(writes).map(([group, perSecond]) => ({
    group: groupId(Number(group)),
    perSecond,
    busiest: [],
  }));
  return { ...status(line), loads };
}

test('two busy groups get different leaders, although the numbers of groups are even', () => {
  const writes = { 1: 2_000, 2: 2_000 };
  expect(steps([loaded('1: *1 *2 3 4', writes), loaded('2: 1 2 *3 *4', writes)])).toEqual(['1: 1 > 2']);
});

test('a single busy group stays where it is', () => {
  expect(steps([loaded('1: *1 2', { 1: 9_000 }), loaded('2: 1 *2', { 1: 9_000 })])).toEqual([]);
});

test('a stopping node gets no group, and a leader that an operator has chosen stays', () => {
  expect(steps([status('1: *1 *2'), { ...status('2: 1 2'), isStopping: true }])).toEqual([]);
  expect(nextHandover([status('1: *1 *2'), status('2: 1 2')], [groupId(1)])?.group).toBe(2);
});

test('under overload, only busy groups move', () => {
  const overloaded = (...perSecond: number[]) => {
    const loads = perSecond.map((rate, at) => ({ group: groupId(at + 1), perSecond: rate, busiest: [] }));
    const heavyCallers = [{ ns: 'a', workMs: 1, delayed: 1, refused: 0 }];
    return [{ ...status('1: *1 *2 *3'), loads, heavyCallers }, status('2: 1 2 3'), status('3: 1 2 3')];
  };
  expect(steps(overloaded(500, 20, 0))).toEqual([]);
  expect(steps(overloaded(500, 0, 500))).toEqual(['1: 1 > 2']);
});
