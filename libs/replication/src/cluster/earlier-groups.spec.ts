import { groupId } from '#contracts';
import { neverPlaced, NO_SETTINGS, type NamespaceDocument, type NamespaceSettings } from './documents';
import { expectedMembers } from './expected-members';
import { confinedToPin, isPurgedIn, withPurge } from './earlier-groups';
import { Patterns } from './patterns';

const [ANYWHERE, IN_EU, NOW] = [groupId(1), groupId(2), groupId(3)];
const node = (member: number, region: string) => [
  member,
  { member, name: `node-${member}`, region, state: 'active' },
];
const group = (id: number, regions?: string[]) => [
  id,
  { group: id, regions, voters: [1], founders: [1], forming: false },
];
const cluster = {
  nodes: new Map([node(1, 'eu'), node(2, 'us')] as never),
  groups: new Map([group(ANYWHERE), group(IN_EU, ['eu'])] as never),
  namespaces: new Map(),
  patterns: new Patterns(),
  homeGroups: 1,
} as Parameters<typeof withPurge>[1];

const placed = (settings: Partial<NamespaceSettings>): NamespaceDocument => ({
  ...neverPlaced('agent://demo', NOW),
  settings: { ...NO_SETTINGS, ...settings },
  visited: [ANYWHERE, IN_EU],
});
const scrubbed = (document: NamespaceDocument): readonly number[] =>
  withPurge(document, cluster).purging.map((one) => one.group);

/** Goal: files that other namespaces share are only rewritten where a pin requires it. */
describe('the earlier groups of a namespace', () => {
  test.each<[string, Partial<NamespaceSettings>, number[]]>([
    ['no pin', { replicas: 1 }, []],
    ['a pin to all regions', { regions: ['eu', 'us'] }, []],
    ['a pin that a fork has inherited', { regions: ['us'], inheritedFrom: 'agent://origin' }, []],
    ['a pin to the region of one', { regions: ['eu'] }, [ANYWHERE]],
    ['a pin to another region', { regions: ['us'] }, [ANYWHERE, IN_EU]],
  ])('with %s', (_, settings, groups) => {
    expect(scrubbed(placed(settings))).toEqual(groups);
  });

  test('are purged once in each excluded region', () => {
    const document = placed({ regions: ['eu'] });
    const [purging] = withPurge(document, cluster).purging;
    expect(['eu', 'us'].filter((region) => isPurgedIn(region, document, purging!))).toEqual(['us']);
    const done = confinedToPin(document, ANYWHERE, cluster);
    expect(scrubbed(done)).toEqual([]);
    const moved = { ...done, settings: { ...NO_SETTINGS, regions: ['us'] } };
    expect(scrubbed(moved)).toEqual([IN_EU, ANYWHERE]);
    expect(confinedToPin(moved, ANYWHERE, cluster).visited).toEqual([IN_EU]);
  });
});

test('a shard that has not joined yet must confirm too', () => {
  const nodes = new Map([[1, { member: 1, name: 'node-1', region: 'eu', state: 'active', shards: 2 }]]);
  expect(expectedMembers(nodes as never).map(({ name }) => name)).toEqual(['node-1', 'node-1/1']);
});
