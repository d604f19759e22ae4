import { groupId, memberId, type GroupId, type LogIndex, type MemberId, type NodeName } from '#contracts';
import type { Versioned } from './directory';
import { NO_SETTINGS, type GroupDocument, type NamespaceDocument, type NodeDocument } from './documents';
import { ENDED, cannotBegin, hasEnded, hasLostQuorum, isAbandoned, isServing } from './groups-in-use';
import { groupsOfPlacement } from './namespace-placement';

/**
 * Goal: a group that no namespace needs and no node may hold does not prevent a node from leaving; a group that is
 * needed does. Method: hand-written documents.
 */
const GROUP = groupId(2);
const VERSION = { version: 1 } as Pick<Versioned<object>, 'version'>;

type NodeText = readonly [member: number, region: string, state: NodeDocument['state']];

const nodesOf = (...nodes: readonly NodeText[]) =>
  new Map<MemberId, Versioned<NodeDocument>>(
    nodes.map(([id, region, state]) => {
      const name = `node-${id}` as NodeName;
      const at = { host: name, port: 1, httpUrl: '', incarnation: name };
      return [memberId(id), { member: memberId(id), name, region, state, ...at, ...VERSION }];
    }),
  );

const namespaceIn = (group: GroupId, changes: Partial<NamespaceDocument> = {}) =>
  new Map<string, Versioned<NamespaceDocument>>([
    [
      'agent://a',
      {
        ns: 'agent://a',
        settings: NO_SETTINGS,
        dropped: false,
        group,
        generation: 1,
        movingTo: undefined,
        erasing: [],
        purging: [],
        visited: [],
        ...changes,
        ...VERSION,
      },
    ],
  ]);

const pinned = (...voters: readonly number[]): Versioned<GroupDocument> => ({
  group: GROUP,
  regions: ['ap'],
  replicas: 3,
  readReplicas: {},
  forming: false,
  learners: [],
  retention: NO_SETTINGS.retention,
  voters: voters.map(memberId),
  founders: voters.map(memberId),
  ...VERSION,
});

const NO_NAMESPACES = new Map<string, Versioned<NamespaceDocument>>();
const ELSEWHERE = groupId(1);

test('a namespace needs the group that serves it and the one that it is moving to', () => {
  for (const changes of [{ group: GROUP }, { movingTo: GROUP }]) {
    expect(isServing(GROUP, { namespaces: namespaceIn(ELSEWHERE, changes) })).toBe(true);
  }
  expect(isServing(GROUP, { namespaces: namespaceIn(ELSEWHERE, { erasing: [GROUP] }) })).toBe(false);
  expect(isServing(ELSEWHERE, { namespaces: NO_NAMESPACES })).toBe(true);
});

test('a group that still has to erase a namespace only ends if it has lost its quorum', () => {
  const leaving = nodesOf([1, 'eu', 'active'], [3, 'ap', 'leaving']);
  const removed = nodesOf([1, 'eu', 'active'], [3, 'ap', 'removed']);
  for (const changes of [{ erasing: [GROUP] }, { purging: [{ group: GROUP, index: 5 as LogIndex }] }]) {
    const namespaces = namespaceIn(ELSEWHERE, changes);
    expect(hasEnded(pinned(3), { nodes: leaving, namespaces })).toBe(false);
    expect(hasEnded(pinned(3), { nodes: removed, namespaces })).toBe(true);
  }
});

test('a group ends when no namespace needs it and no remaining node may hold it', () => {
  const leaving = nodesOf([1, 'eu', 'active'], [3, 'ap', 'leaving']);
  expect(hasEnded(pinned(3), { nodes: leaving, namespaces: NO_NAMESPACES })).toBe(true);
  expect(hasEnded(pinned(3), { nodes: leaving, namespaces: namespaceIn(GROUP) })).toBe(false);
  const another = nodesOf([3, 'ap', 'leaving'], [4, 'ap', 'active']);
  expect(hasEnded(pinned(3), { nodes: another, namespaces: NO_NAMESPACES })).toBe(false);
});

test('it stays ended when nodes join its region later, and its placement gets another group', () => {
  const later = nodesOf([3, 'ap', 'removed'], [4, 'ap', 'active']);
  const groups = new Map([[GROUP, pinned(3)]]);
  expect(hasEnded(pinned(3), { nodes: later, namespaces: NO_NAMESPACES })).toBe(true);
  expect(groupsOfPlacement(pinned(3), { groups, nodes: later, namespaces: NO_NAMESPACES })).toEqual([]);
  const half = nodesOf([3, 'ap', 'removed'], [4, 'ap', 'active'], [5, 'ap', 'active']);
  expect(hasEnded(pinned(3, 4), { nodes: half, namespaces: NO_NAMESPACES })).toBe(true);
  expect(hasEnded(pinned(3, 4, 5), { nodes: half, namespaces: NO_NAMESPACES })).toBe(false);
});

test('a group that is needed never ends: its voters may still be found', () => {
  const gone = nodesOf([3, 'ap', 'removed'], [4, 'ap', 'active']);
  expect(hasEnded(pinned(3), { nodes: gone, namespaces: namespaceIn(GROUP) })).toBe(false);
});

test('a group that lost a majority of its initial members before it started is never used', () => {
  const nodes = nodesOf([3, 'ap', 'active'], [4, 'ap', 'removed'], [5, 'ap', 'active']);
  const forming = { ...pinned(3, 4), forming: true };
  expect(cannotBegin(forming, nodes)).toBe(true);
  expect(cannotBegin({ ...pinned(3, 4, 5), forming: true }, nodes)).toBe(false);
  expect(cannotBegin(pinned(3, 4), nodes)).toBe(false);

  // A node that was planned to replace an initial member can't start the group either.
  const replanned = { ...forming, voters: [3, 5].map(memberId) };
  const groups = new Map([[GROUP, replanned]]);
  const moving = namespaceIn(ELSEWHERE, { movingTo: GROUP });
  expect(hasEnded(replanned, { nodes, namespaces: NO_NAMESPACES })).toBe(true);
  expect(hasEnded(replanned, { nodes, namespaces: moving })).toBe(false);
  expect(groupsOfPlacement(replanned, { groups, nodes, namespaces: moving })).toEqual([]);
});

test('a group that was ended gets no namespace again, even if one was placed there at that moment', () => {
  const nodes = nodesOf([3, 'ap', 'active']);
  const ended = { ...pinned(3), ...ENDED };
  const groups = new Map([[GROUP, ended]]);
  const placed = namespaceIn(ELSEWHERE, { movingTo: GROUP });
  expect(hasEnded(ended, { nodes, namespaces: NO_NAMESPACES })).toBe(true);
  expect(groupsOfPlacement(ended, { groups, nodes, namespaces: placed })).toEqual([]);

  // While the namespace is placed there, voters are planned for the group, but no node starts it again.
  const replanned = { ...ended, voters: [memberId(3)] };
  const placedAgain = namespaceIn(ELSEWHERE, { erasing: [GROUP] });
  expect(hasEnded(replanned, { nodes, namespaces: placedAgain })).toBe(true);
  // If it was alive after all and serves a namespace, it still has to erase the others itself.
  expect(isAbandoned(replanned, { nodes, namespaces: namespaceIn(GROUP) })).toBe(false);
  expect(hasLostQuorum(replanned, nodes)).toBe(false);
});
