import type { GroupId, LogIndex } from '#contracts';
import type { ClusterView } from '#replication';
import { dutyToSave, shareOf } from './shares';

const US = 'us-west-2';
const EU = 'eu-west-1';

/** Nodes 1 and 2 are in the US, 3 and 4 in Europe. Group 1 is everywhere, 2 is pinned to Europe. */
function viewOf(member: number, down: readonly number[] = []): ClusterView {
  const nodes = [US, US, EU, EU].map((region, at) => ({
    ...{ member: at + 1, region, alive: !down.includes(at + 1) },
  }));
  const replicas = (members: readonly number[]): object[] => members.map((one) => ({ member: one }));
  const groups = [
    { group: 1, regions: undefined, replicas: replicas([1, 2, 3, 4]) },
    { group: 2, regions: [EU], replicas: replicas([3, 4]) },
  ];
  return { clusterId: 'c0ffee', member, nodes, groups } as unknown as ClusterView;
}

const share = (member: number, targets: readonly string[], down?: readonly number[]) =>
  shareOf(viewOf(member, down), {
    region: member < 3 ? US : EU,
    backupTargets: new Map(targets.map((region) => [region, { folder: '/backups' }])),
  });

/** Goal: each group gets into the target of every region that holds it, and into no other. */
describe('the groups that a node uploads', () => {
  test('are those of which it is the first live holder in its region', () => {
    expect([1, 2, 3, 4].map((member) => share(member, [US, EU]).own)).toEqual([[1], [], [1, 2], []]);
    expect([2, 4].map((member) => share(member, [US, EU], [1, 3]).own)).toEqual([[1], [1, 2]]);
  });

  test('are none without a target for its region; a pinned group is then reported', () => {
    expect([1, 2, 3, 4].map((member) => share(member, [US]))).toEqual([
      { own: [1], without: [] },
      { own: [], without: [] },
      { own: [], without: [2] },
      { own: [], without: [] },
    ]);
  });
});

/** Goal: every entry is uploaded before the last node that has it deletes it. */
describe('before node 2 deletes its log up to entry 50, it', () => {
  function duty(first: { applied: number; floor?: number }, voters = [1, 2], regions?: string[]) {
    const replicas = [
      { member: 1, ...first },
      { member: 2, applied: 60, floor: 10 },
    ];
    const groups = [{ group: 1, regions, replicas, wanted: { voters, learners: [] } }];
    const view = { ...viewOf(2), groups } as unknown as ClusterView;
    return dutyToSave(view, { group: 1 as GroupId, through: 50 as LogIndex }, US);
  }

  test('waits while node 1, which uploads the group, has that entry', () => {
    expect(duty({ applied: 50, floor: 49 })).toBe('wait');
    expect(duty({ applied: 50 })).toBe('wait');
  });

  test('completes the backup if node 1 lacks that entry, or if node 2 is leaving', () => {
    expect(duty({ applied: 60, floor: 50 })).toBe('complete');
    expect(duty({ applied: 49, floor: 0 })).toBe('complete');
    expect(duty({ applied: 60, floor: 10 }, [1])).toBe('complete');
  });

  test('has no duty if the group is pinned to another region', () => {
    expect(duty({ applied: 0 }, [1], [EU])).toBe('none');
  });
});
