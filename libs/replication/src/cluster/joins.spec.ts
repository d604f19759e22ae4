import { commitSeq, memberId, type MemberId, type NodeName, StateError } from '#contracts';
import { decodeBody, encodeBody } from '../protocol/json-bodies';
import type { NodeStatus } from '../protocol/node-status';
import { Joins } from './joins';
import type { JoinRequest, JoinResponse } from './cluster-messages';
import type { Versioned } from './directory';
import type { NodeDocument } from './documents';

const document = (member: number, state: NodeDocument['state'] = 'active'): Versioned<NodeDocument> => ({
  member: memberId(member),
  name: `node-${member}` as NodeName,
  region: 'r',
  host: 'h',
  port: 7400,
  httpUrl: '',
  incarnation: `disk-${member}`,
  state,
  version: commitSeq(member),
});

const ONLY_VOTER = {
  member: 1,
  replicas: [{ group: 0, configuration: { voters: [1], votersOutgoing: [] } }],
} as unknown as NodeStatus;

/** A leader of the meta group: node 1 of three, with links to the nodes in `connected`. */
function leader(connected: readonly number[]): { joins: Joins; written: NodeDocument[][] } {
  const nodes = new Map(
    [1, 2, 3].map((member) => [memberId(member), document(member, member === 3 ? 'removed' : 'active')]),
  );
  const written: NodeDocument[][] = [];
  const joins = new Joins({
    clusterId: 'c',
    driver: { get: () => undefined },
    directory: {
      commandLevel: 5,
      homeGroups: 1,
      nodes,
      groups: new Map(),
      namespaces: new Map(),
      activeByName: (name) =>
        [...nodes.values()].find((node) => node.name === name && node.state !== 'removed'),
    },
    gather: () => Promise.resolve([ONLY_VOTER]),
    writer: { leads: true, writeNodes: (documents) => Promise.resolve(void written.push([...documents])) },
    network: {
      connected: (member: MemberId) => connected.includes(member),
      request: () => Promise.reject(new Error('no peer')),
    },
  });
  return { joins, written };
}

const question = (name: string, incarnation: string, region = 'r', commandLevel = 5): Uint8Array => {
  const asked: JoinRequest = {
    name: name as NodeName,
    incarnation,
    region,
    host: 'h',
    port: 1,
    httpUrl: '',
    commandLevel,
  };
  return encodeBody(asked);
};
const memberOf = (answer: Uint8Array): number =>
  decodeBody<JoinResponse>(answer, { member: 'number' }).member;

describe('a node that requests membership', () => {
  test('gets a member id that was never used, not even by a removed node', async () => {
    const { joins, written } = leader([2]);
    expect(memberOf(await joins.admit(question('node-9', 'new')))).toBe(4);
    expect(written).toEqual([[expect.objectContaining({ member: 4, name: 'node-9', state: 'active' })]]);
  });

  test('gets the same id when it repeats the request', async () => {
    const { joins, written } = leader([2]);
    expect(memberOf(await joins.admit(question('node-2', 'disk-2')))).toBe(2);
    expect(written).toEqual([]);
  });

  test('with another disk replaces the old node, in the same write', async () => {
    const { joins, written } = leader([]);
    expect(memberOf(await joins.admit(question('node-2', 'new')))).toBe(4);
    expect(written[0]?.map(({ member, state }) => [member, state])).toEqual([
      [4, 'active'],
      [2, 'removed'],
    ]);
  });

  test('in another region does not replace the old node', async () => {
    const { joins, written } = leader([]);
    await expect(joins.admit(question('node-2', 'new', 'elsewhere'))).rejects.toMatchObject({
      code: 'conflict',
      message: expect.stringContaining('in the region r, not elsewhere') as string,
    });
    expect(written).toEqual([]);
  });

  test.each([
    ['a connected node', 'node-2', [2]],
    ['the leader, which has no link to itself', 'node-1', [2]],
  ])('with the name of %s is rejected', async (_, name, connected) => {
    const { joins, written } = leader(connected);
    await expect(joins.admit(question(name, 'new'))).rejects.toBeInstanceOf(StateError);
    expect(written).toEqual([]);
  });
});

test('a node of an earlier release than all members is refused', async () => {
  const { joins, written } = leader([2]);
  await expect(joins.admit(question('node-4', 'disk-4', 'r', 4))).rejects.toThrow('Upgrade node-4 first');
  expect(written).toEqual([]);
});
