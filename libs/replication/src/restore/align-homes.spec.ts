import { encodeCommand } from '#codec';
import { commitSeq, groupId, logIndex, META_GROUP, type Term } from '#contracts';
import { ApplyBatch, type Ownership, ownershipWrites, readOwnerships } from '#state-machine';
import { MemoryStateStore, sha256 } from '#testkit';
import {
  META_NAMESPACES,
  namespaceBody,
  neverPlaced,
  NO_SETTINGS,
  patternBody,
  type PatternDocument,
} from '../cluster/documents';
import { NamespaceOwnership } from '../group/namespace-ownership';
import { alignHomes } from './align-homes';

const OLD = groupId(1);
const NEW = groupId(2);

/** Restores a pattern, and returns the groups that then serve an existing namespace and a new one. */
function servingGroups(progress: Partial<PatternDocument>, rowsOfOld: Record<string, Ownership>): number[][] {
  const pattern = {
    prefix: 't/',
    settings: NO_SETTINGS,
    dropped: false,
    isPending: true,
    generation: 2,
    ...progress,
  };
  const documents = { 't/*': patternBody(pattern), 't/early': namespaceBody(neverPlaced('t/early', OLD)) };
  const operations = Object.entries(documents).map(
    ([id, bodyJson]) => ({ op: 'put', id, type: 'object', bodyJson, tags: {}, parents: [] }) as const,
  );
  const stores = new Map([META_GROUP, OLD, NEW].map((group) => [group, new MemoryStateStore()]));
  const meta = stores.get(META_GROUP)!;
  const batch = new ApplyBatch(meta, sha256);
  batch.apply(
    logIndex(1),
    1 as Term,
    encodeCommand({ kind: 'write', ns: META_NAMESPACES.namespaces, operations }, 1),
  );
  meta.write(batch.finish());
  stores.get(OLD)!.write(ownershipWrites(new Map(Object.entries(rowsOfOld))));
  alignHomes(stores, 1);
  return ['t/early', 't/new'].map((ns) =>
    [OLD, NEW].filter((group) =>
      new NamespaceOwnership(group, readOwnerships(stores.get(group)!)).mayRead(ns),
    ),
  );
}

test('groups that were lost, or are older than the pattern, take their part of it', () => {
  expect(servingGroups({ homes: [NEW] }, {})).toEqual([[OLD], [NEW]]);
});

test('a group that is newer than the pattern serves the prefix again', () => {
  const change = { to: [NEW], closing: [OLD], opening: [NEW], seqFloor: commitSeq(0) };
  expect(servingGroups({ change }, { 't/*': { generation: 1, state: 'released' } })).toEqual([[OLD], [OLD]]);
});
