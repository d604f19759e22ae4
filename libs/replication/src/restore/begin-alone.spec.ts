import { encodeCommand } from '#codec';
import {
  type CommitSeq,
  type GroupId,
  type LogIndex,
  memberId,
  META_GROUP,
  type NodeName,
  type Term,
} from '#contracts';
import { ApplyBatch, readApplied, readOwnerships } from '#state-machine';
import { MemoryStateStore, sha256 } from '#testkit';
import { Directory } from '../cluster/directory';
import {
  groupBody,
  type GroupDocument,
  META_NAMESPACES,
  namespaceBody,
  neverPlaced,
  nodeBody,
} from '../cluster/documents';
import { DEFAULT_GROUP } from '../group/default-group';
import { COMMAND_LEVEL } from '../protocol/levels';
import { beginAlone, beginLost, lostGroups, takeOverMeta } from './begin-alone';

const SELF = memberId(3);
const [HERE, ELSEWHERE] = ['eu-west-1', 'us-west-2'];
const ON = { digest: sha256, timeMs: 1_700_000_000_000 };

const group = (id: number, regions?: readonly string[]): GroupDocument => ({
  group: id as GroupId,
  regions,
  replicas: 1,
  readReplicas: {},
  retention: { seconds: undefined, commits: undefined },
  voters: [memberId(1)],
  learners: [],
  founders: [memberId(1)],
  forming: false,
});

/** The documents of a cluster of three nodes. Groups 2 and 3 have no replica on the node that is left. */
function metaState(): MemoryStateStore {
  const address = { host: 'h', port: 1, httpUrl: '', incarnation: 'i', state: 'active' } as const;
  const node = (member: number, region: string): readonly [string, string] => {
    return [
      `${member}`,
      nodeBody({ ...address, member: memberId(member), name: `n${member}` as NodeName, region }),
    ];
  };
  const placed = (ns: string, at: number): readonly [string, string] => {
    return [ns, namespaceBody({ ...neverPlaced(ns, at as GroupId), generation: 7 })];
  };
  const documents = {
    [META_NAMESPACES.nodes]: [node(1, HERE), node(2, ELSEWHERE), node(3, HERE)],
    [META_NAMESPACES.groups]: [group(1), group(2), group(3, [ELSEWHERE])].map(
      (one) => [`${one.group}`, groupBody(one)] as const,
    ),
    [META_NAMESPACES.namespaces]: [placed('agent://a', 2), placed('agent://b', 2), placed('agent://c', 3)],
  };
  const store = new MemoryStateStore();
  const batch = new ApplyBatch(store, sha256);
  for (const [at, [ns, rows]] of Object.entries(documents).entries()) {
    const operations = rows.map(
      ([id, bodyJson]) => ({ op: 'put', id, type: 'object', bodyJson, tags: {}, parents: [] }) as const,
    );
    batch.apply((at + 1) as LogIndex, 1 as Term, encodeCommand({ kind: 'write', ns, operations }, ON.timeMs));
  }
  store.write(batch.finish());
  return store;
}

/**
 * Goal: groups that were only on other nodes are reported, and serve again if that is allowed. Method: the documents of
 * a cluster, taken over by a node that only holds the first groups.
 */
test('a restored node starts the groups that it did not hold, empty and above every earlier position', () => {
  const meta = metaState();
  const lost = lostGroups(meta, new Set([META_GROUP, DEFAULT_GROUP]), HERE);
  expect(lost).toEqual([
    { group: 2, namespaces: ['agent://a', 'agent://b'], patterns: [], isDefault: false, isAllowed: true },
    { group: 3, namespaces: ['agent://c'], patterns: [], isDefault: false, isAllowed: false },
  ]);
  const store = new MemoryStateStore();
  beginLost(store, lost[0]!, { meta, ...ON });
  expect([...readOwnerships(store)]).toEqual([
    ['agent://a', { generation: 7, state: 'owned' }],
    ['agent://b', { generation: 7, state: 'owned' }],
  ]);
  const self = {
    name: 'n3' as NodeName,
    region: HERE,
    host: 'h',
    port: 1,
    incarnation: 'new',
    member: SELF,
  };
  expect(takeOverMeta(meta, self, ON)).toBe(SELF);
  beginAlone(store, 2 as GroupId, { member: SELF, lastSeq: 1_000 as CommitSeq });
  expect(readApplied(store).commitSeq).toBe(1_001);
  const directory = new Directory();
  directory.refresh(meta);
  expect(directory.commandLevel).toBe(COMMAND_LEVEL);
  expect(directory.groups.get(2 as GroupId)).toMatchObject({
    voters: [SELF],
    founders: [SELF],
    forming: false,
  });
  // The group that is pinned elsewhere was given up, which a second restore reports.
  const restored = new Set([META_GROUP, DEFAULT_GROUP, 2 as GroupId]);
  expect(lostGroups(meta, restored, ELSEWHERE)).toMatchObject([{ group: 3, isGivenUp: true }]);
});
