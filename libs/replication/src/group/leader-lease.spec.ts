import type { Term } from '#contracts';
import { type ConfState, type Message, MessageType } from '#raft';
import { LeaderLease } from './leader-lease';

// Goal: a lease ends before the promises that it relies on, and a member keeps these across a restart.

const TERM = 5 as Term;
const votersOf = (...voters: number[]): ConfState => ({ voters, votersOutgoing: [] }) as unknown as ConfState;
const message = (type: MessageType, more?: Partial<Message>): Message =>
  ({ type, term: TERM, transfer: false, ...more }) as Message;
const VOTE = message(MessageType.requestVote, { term: 6 as Term });

function member(inheritedUntilMs = -Infinity) {
  const state = { nowMs: 0, term: TERM, configuration: votersOf(1, 2, 3) };
  const lease = new LeaderLease({ monotonicMs: () => state.nowMs }, state, {
    promiseMs: 900,
    inheritedUntilMs,
  });
  lease.isWanted = true;
  return { state, lease };
}

test('after a heartbeat, a member only votes for a transfer until its promise ends', () => {
  const { state, lease } = member();
  lease.admit(message(MessageType.heartbeat));
  state.nowMs = 899;
  expect([lease.admit(VOTE), lease.admit({ ...VOTE, transfer: true })]).toEqual([false, true]);
  state.nowMs = 900;
  expect(lease.admit(VOTE)).toBe(true);
});

test('a restarted member waits, unless it is the only voter', () => {
  const { state, lease } = member(900);
  expect(lease.admit(VOTE)).toBe(false);
  state.configuration = votersOf(1);
  expect(lease.isPromised).toBe(false);
  state.configuration = { ...votersOf(1), votersOutgoing: votersOf(1, 2, 3).voters };
  expect(lease.isPromised).toBe(true);
});

test('a member that has not applied the growth of its group from one voter keeps its promise', () => {
  const { state, lease } = member();
  state.configuration = votersOf(1);
  lease.admit(message(MessageType.heartbeat));
  expect(lease.admit(VOTE)).toBe(false);
});

test('a lease counts from the start of its round, and ends before a promise even with 10% of drift', () => {
  const { state, lease } = member();
  const confirmed = lease.beginRenewal();
  state.nowMs = 700;
  expect(lease.isHeld).toBe(false);
  confirmed?.();
  expect(lease.isHeld).toBe(true);
  state.nowMs = (900 / 1.1) * 0.9;
  expect(lease.isHeld).toBe(false);
});

test.each([{ term: 6 as Term }, { configuration: votersOf(1, 2, 4) }])('a lease ends with %j', (change) => {
  const { state, lease } = member();
  lease.beginRenewal()?.();
  Object.assign(state, change);
  expect(lease.isHeld).toBe(false);
});
