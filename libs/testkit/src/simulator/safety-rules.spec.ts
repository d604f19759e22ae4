import { EntryKind, type GroupId, type MemberId } from '#contracts';
import type { ConfState } from '#raft';
import type { LogWrite, ReplicaStatus } from '#replication';
import { LogImage } from './log-image';
import { type RuledHost, SafetyRules } from './safety-rules';

// Goal: during a membership change, the rule for commits accepts exactly the quorums that Raft allows. Method: scripted
// steps of a group that replaces voters 1 and 2 by 4 and 5, under leader 3. Entry 3 ends the joint configuration.

const GROUP = 1 as GroupId;
const TERM = 2;
const LEADER = 3;
const LEAVE_JOINT = 3;
const JOINT = { voters: [3, 4, 5], votersOutgoing: [1, 2, 3] } as unknown as ConfState;
const FINAL = { ...JOINT, votersOutgoing: [] };

function jointGroup() {
  let counted = JOINT;
  const hosts = new Map<MemberId, RuledHost>();
  for (const member of [1, 2, 3, 4, 5] as MemberId[]) {
    const image = new LogImage();
    hosts.set(member, { member, image, isUp: true, statuses: () => [], raftConfiguration: () => counted });
  }
  const rules = new SafetyRules(hosts);
  const host = (member: number) => hosts.get(member as MemberId) as RuledHost;
  const append = (member: number, write: object): void => {
    const writes = [{ group: GROUP, entries: [], ...write } as LogWrite];
    rules.onAppend(host(member), writes);
    host(member).image.append(writes);
    host(member).image.oldestIsDurable();
  };
  const store = (index: number, members: readonly number[]): void => {
    const kind = index === LEAVE_JOINT ? EntryKind.confChange : EntryKind.normal;
    for (const member of members) append(member, { entries: [{ index, term: TERM, kind, data: [] }] });
  };
  const report = (member: number, status: object): void =>
    void rules.afterEvent(host(member), [{ group: GROUP, term: TERM, ...status } as ReplicaStatus]);
  /** The leader's state stays in the joint configuration, as it does while applying pauses. */
  const commit = (index: number, core: ConfState): void => {
    counted = core;
    report(LEADER, { role: 'leader', commit: index, applied: 2, configuration: JOINT });
  };
  const applyChange = (member: number): void =>
    report(member, { role: 'follower', commit: LEAVE_JOINT, applied: LEAVE_JOINT, configuration: FINAL });
  const erase = (member: number): void => {
    rules.forgetReplica(member as MemberId, GROUP, false);
    host(member).image.forget(GROUP);
  };
  for (const member of hosts.keys()) append(member, { reset: { index: 1, term: 1 } });
  store(2, [...hosts.keys()]);
  commit(2, JOINT);
  return { store, commit, applyChange, erase };
}

test('a core that has left the joint configuration commits with the new voters, before its state shows that', () => {
  const { store, commit } = jointGroup();
  store(LEAVE_JOINT, [2, 3, 4]);
  store(4, [3, 4]);
  expect(() => commit(4, FINAL)).not.toThrow();
});

test('the new voters alone cannot commit the end of the joint configuration', () => {
  const { store, commit } = jointGroup();
  store(LEAVE_JOINT, [3, 4]);
  store(4, [3, 4]);
  expect(() => commit(4, FINAL)).toThrow('entry 2/3 of group 1 without a quorum');
});

describe('a leader that is still in the joint configuration', () => {
  function afterChange(holdersOfNextEntry: readonly number[]) {
    const group = jointGroup();
    group.store(LEAVE_JOINT, [2, 3, 4]);
    group.commit(LEAVE_JOINT, JOINT);
    group.applyChange(4);
    group.store(4, holdersOfNextEntry);
    return group;
  }

  it('needs both majorities, even if a follower has left it', () => {
    expect(() => afterChange([3, 4]).commit(4, JOINT)).toThrow('without a quorum');
  });

  it('may count a former voter that has deleted its log', () => {
    const { erase, commit } = afterChange([2, 3, 4]);
    erase(2);
    expect(() => commit(4, JOINT)).not.toThrow();
  });

  it('may not count a current voter that has deleted its log', () => {
    const { erase, commit } = afterChange([2, 3, 4]);
    erase(4);
    expect(() => commit(4, JOINT)).toThrow('without a quorum');
  });
});
