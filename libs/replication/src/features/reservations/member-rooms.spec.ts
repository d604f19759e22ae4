import { memberId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { Replica } from '../../group/replica';
import type { LentRoom } from './lent-room';
import { MemberRooms } from './member-rooms';

const NAMES = ['node-1', 'node-2', 'node-3', 'node-3/1'];

test.each([
  ['waits for', 'node-3', 2, false],
  ['ignores', 'node-3', 1, true],
  ['ignores', 'node-2', 2, true],
])(
  'a new shard of node-3 that joins group 2 %s a repair on %s in group %d',
  async (_, name, group, expected) => {
    const context = {
      member: 1,
      directory: { nodes: new Map(NAMES.map((one, at) => [at + 1, { name: one }])) },
      network: { connected: () => true, request: () => Promise.resolve() },
      gather: () =>
        Promise.resolve([{ member: NAMES.indexOf(name) + 1, damaged: [{ group, hasIntactState: false }] }]),
    };
    const replica = { group: 2, configuration: { voters: [1, 2, 3], learners: [] } };
    const rooms = new MemberRooms(context as unknown as NodeContext, {} as LentRoom);
    expect(await rooms.mayJoin(replica as unknown as Replica, memberId(4))).toBe(expected);
  },
);
