import { EntryKind, type HardState, type LogIndex, type MemberId, type Term } from '#contracts';
import { MemoryStorage } from '../testing/memory-storage';
import { LostEntries } from './invariant';
import { RawNode } from './raw-node';
import { MessageType, type ConfState, type RaftConfig } from './types';

/** Goal: every call that a host makes works on a single voter. Method: each ready is checked explicitly. */

const CONFIG: RaftConfig = {
  id: 1 as MemberId,
  electionTimeoutTicks: 10,
  heartbeatTicks: 1,
  maxMessageBytes: 1024,
  maxInflightMessages: 4,
  maxInflightBytes: 4096,
  maxUncommittedBytes: 1024,
  maxCommittedBytes: 4096,
  preVote: true,
  checkQuorum: true,
  random: () => 0,
};
const ALONE: ConfState = {
  voters: [1 as MemberId],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};
const FRESH: HardState = { term: 0 as Term, vote: 0 as MemberId, commit: 0 as LogIndex };

function single(config: Partial<RaftConfig> = {}) {
  const storage = new MemoryStorage({
    hardState: FRESH,
    floor: { index: 0 as LogIndex, term: 0 as Term },
    floorConfState: ALONE,
  });
  const node = new RawNode({ ...CONFIG, ...config }, storage, {
    hardState: FRESH,
    confState: ALONE,
    applied: 0 as LogIndex,
  });
  return { storage, node };
}

function settle({ storage, node }: ReturnType<typeof single>): void {
  while (node.hasReady()) {
    const ready = node.ready();
    storage.write(ready);
    if (ready.appendMark > 0) node.appendDone(storage.syncOne());
    const last = ready.committedEntries.at(-1);
    if (last !== undefined) node.applied(last.index);
  }
}

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

describe('a single voter', () => {
  it('leads only after its own vote is durable, and commits only what is durable', () => {
    const { storage, node } = single();
    node.campaign();
    expect(node.status().role).toBe('candidate');
    const voted = node.ready();
    expect(voted.hardState).toEqual({ term: 1, vote: 1, commit: 0 });
    expect(node.hasReady()).toBe(false);
    storage.write(voted);
    node.appendDone(storage.syncOne());
    expect(node.isLeader).toBe(true);

    const first = node.ready();
    expect(first.entries).toEqual([{ term: 1, index: 1, kind: EntryKind.normal, data: new Uint8Array(0) }]);
    expect(first.committedEntries).toEqual([]);
    expect(first.hardState).toBeUndefined();
    storage.write(first);
    expect(node.status().commit).toBe(0);
    node.appendDone(storage.syncOne());
    expect(node.status().commit).toBe(1);
    const committed = node.ready();
    expect(committed.committedEntries.map((entry) => entry.index)).toEqual([1]);
    // A new commit index alone needs no sync.
    expect(committed.appendMark).toBe(0);
    node.applied(1 as LogIndex);
    expect(node.hasReady()).toBe(false);
  });

  it('returns more readies while appends are in flight, and commits entries as they become durable', () => {
    const group = single();
    const { storage, node } = group;
    node.campaign();
    settle(group);
    expect(node.propose(bytes('a'))).toEqual({ kind: 'appended', index: 2, term: 1 });
    const one = node.ready();
    storage.write(one);
    expect(node.proposeMany([bytes('b'), bytes('c')])).toEqual({ kind: 'appended', index: 3, term: 1 });
    const two = node.ready();
    storage.write(two);
    expect([one, two].map((ready) => ready.entries.length)).toEqual([1, 2]);
    expect(two.appendMark).toBeGreaterThan(one.appendMark);
    node.appendDone(storage.syncOne());
    expect(node.ready().committedEntries.map((entry) => entry.index)).toEqual([2]);
    node.appendDone(storage.syncOne());
    expect(node.ready().committedEntries.map((entry) => entry.index)).toEqual([3, 4]);
  });

  it('serves a read only after an entry of its own term is committed', () => {
    const group = single();
    const { storage, node } = group;
    node.campaign();
    storage.write(node.ready());
    node.appendDone(storage.syncOne());
    node.readIndex(77);
    storage.write(node.ready());
    expect(node.hasReady()).toBe(false);
    node.appendDone(storage.syncOne());
    expect(node.ready().readStates).toEqual([{ context: 77, index: 1, failed: false }]);
  });

  it('rejects proposals above the limit for uncommitted bytes, but accepts one when none is pending', () => {
    const group = single({ maxUncommittedBytes: 10 });
    const { node } = group;
    node.campaign();
    settle(group);
    expect(node.propose(new Uint8Array(100)).kind).toBe('appended');
    expect(node.propose(new Uint8Array(1))).toEqual({ kind: 'dropped', reason: 'uncommittedFull' });
    settle(group);
    expect(node.propose(new Uint8Array(1)).kind).toBe('appended');
  });

  it('neither leads nor campaigns while its log accepts no writes', () => {
    const group = single();
    const { node } = group;
    node.campaign();
    settle(group);
    node.tick(false);
    expect(node.status()).toMatchObject({ role: 'follower', leader: 0, term: 1 });
    for (let ticks = 0; ticks < 3 * CONFIG.electionTimeoutTicks; ticks++) node.tick(false);
    node.campaign();
    expect(node.status()).toMatchObject({ role: 'follower', term: 1 });
    // The election timeout has passed by now.
    node.tick();
    settle(group);
    expect(node.status()).toMatchObject({ role: 'leader', term: 2 });
  });

  it('reports lost entries when the commit index of the leader is beyond its log', () => {
    const { node } = single();
    const heartbeat = {
      type: MessageType.heartbeat,
      from: 2 as MemberId,
      to: 1 as MemberId,
      term: 1 as Term,
      index: 0 as LogIndex,
      logTerm: 0 as Term,
      commit: 3 as LogIndex,
      entries: [],
      reject: false,
      rejectHint: 0 as LogIndex,
      context: 0,
      transfer: false,
    };
    expect(() => node.step(heartbeat)).toThrow(LostEntries);
  });

  it('advances only to a later term, as a follower without a vote', () => {
    const { node, storage } = single();
    node.campaign();
    settle({ node, storage });
    node.advanceTerm(node.term);
    expect(node.isLeader).toBe(true);
    node.advanceTerm(5 as Term);
    expect([node.isLeader, node.ready().hardState]).toMatchObject([false, { term: 5, vote: 0 }]);
  });

  it('notifies the host and throws on an unknown mark', () => {
    const reported: string[] = [];
    const { node } = single({ onInvariant: (problem) => reported.push(problem) });
    expect(() => node.appendDone(5)).toThrow('append 5 is not in flight');
    expect(reported).toEqual(['raft member 1: append 5 is not in flight']);
  });
});
