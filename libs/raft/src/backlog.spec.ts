import type { HardState, LogIndex, MemberId, Term } from '#contracts';
import { MemoryStorage } from '../testing/memory-storage';
import { newMessage } from './message';
import { RawNode } from './raw-node';
import { MessageType, type ConfState, type Message } from './types';

// Goal: little data shares a connection with heartbeats, and no append overtakes another one.
// Method: a leader with a learner, whose responses the test writes.

const [LEADER, FOLLOWER] = [1, 2] as [MemberId, MemberId];

function leader() {
  const hardState = { term: 0, vote: 0, commit: 0 } as HardState;
  const confState: ConfState = {
    ...{ voters: [LEADER], votersOutgoing: [], learners: [FOLLOWER], learnersNext: [], autoLeave: false },
  };
  const floor = { index: 0 as LogIndex, term: 0 as Term };
  const storage = new MemoryStorage({ hardState, floor, floorConfState: confState });
  const link = { hasRoom: true };
  const node = new RawNode(
    {
      ...{ id: LEADER, electionTimeoutTicks: 10, heartbeatTicks: 1, preVote: true, checkQuorum: true },
      ...{ maxMessageBytes: 1_500, maxInflightMessages: 8, maxInflightBytes: 8_000, maxDirectBytes: 500 },
      ...{ maxUncommittedBytes: 99_000, maxCommittedBytes: 99_000 },
      hasBacklogRoom: () => link.hasRoom,
      random: () => 0,
    },
    storage,
    { hardState, confState, applied: floor.index },
  );
  /** Returns the connection and the last index of each append with entries. */
  const sent = (): string[] => {
    const appends: string[] = [];
    while (node.hasReady()) {
      const ready = node.ready();
      storage.write(ready);
      if (ready.appendMark > 0) node.appendDone(storage.syncOne());
      const lane = node.hasBacklog(FOLLOWER) ? 'backlog' : 'direct';
      for (const { entries } of ready.messages)
        if (entries.length > 0) appends.push(`${lane} ${entries.at(-1)?.index}`);
    }
    return appends;
  };
  const receive = (type: Message['type'], index = 0): string[] => {
    node.step(Object.assign(newMessage(type, FOLLOWER, LEADER, node.term), { index }));
    return sent();
  };
  node.campaign();
  sent();
  return {
    link,
    propose: (bytes: number) => (node.propose(new Uint8Array(bytes)), sent()),
    acknowledge: (index: number) => receive(MessageType.appendResponse, index),
    heartbeat: () => receive(MessageType.heartbeatResponse),
  };
}

test('appends change their connection only while none is in flight', () => {
  const { propose, acknowledge } = leader();
  acknowledge(1);
  expect([propose(100), propose(1_000), propose(100)]).toEqual([['direct 2'], [], []]);
  expect([acknowledge(2), propose(100)]).toEqual([['backlog 4'], ['backlog 5']]);
  expect([acknowledge(4), propose(100)]).toEqual([[], ['backlog 6']]);
  expect([acknowledge(6), propose(100)]).toEqual([[], ['direct 7']]);
});

test('a backlog waits for room on its connection', () => {
  const { link, propose, acknowledge, heartbeat } = leader();
  acknowledge(1);
  link.hasRoom = false;
  expect([propose(1_000), heartbeat()]).toEqual([[], []]);
  link.hasRoom = true;
  expect(heartbeat()).toEqual(['backlog 2']);
});

test('a probe, which each heartbeat repeats, carries no backlog', () => {
  const { propose, acknowledge, heartbeat } = leader();
  expect([propose(1_000), heartbeat(), acknowledge(0)]).toEqual([[], [], ['backlog 2']]);
});
