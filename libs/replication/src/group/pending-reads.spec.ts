import { StateError, type LogIndex } from '#contracts';
import { PendingReads } from './pending-requests';

const at = (index: number): LogIndex => index as LogIndex;
const BASE = 7 * 0x1_0000_0000;

describe('pending linearizable reads', () => {
  let events: string[];
  let reads: PendingReads;
  beforeEach(() => {
    events = [];
    reads = new PendingReads(BASE);
  });
  const add = (name: string, deadlineMs = 100): void =>
    reads.add(
      deadlineMs,
      () => events.push(`${name} run`),
      (error) => events.push(`${name} ${error.code}`),
    );

  test('share a round if they arrive before it; later ones get the next', () => {
    add('a');
    add('b');
    const first = reads.beginRound(0);
    expect(reads.waiting).toBe(false);
    add('c');
    const second = reads.beginRound(0);
    expect(second).not.toBe(first);
    reads.confirmed(first, at(5), at(5));
    expect({ events, size: reads.size }).toEqual({ events: ['a run', 'b run'], size: 1 });
    reads.confirmed(second, at(5), at(5));
    expect(events).toEqual(['a run', 'b run', 'c run']);
  });

  test('wait until the confirmed index is applied', () => {
    add('a');
    reads.confirmed(reads.beginRound(0), at(9), at(7));
    reads.appliedTo(at(8));
    expect({ events, size: reads.size }).toEqual({ events: [], size: 1 });
    reads.appliedTo(at(9));
    reads.appliedTo(at(9));
    expect({ events, size: reads.size }).toEqual({ events: ['a run'], size: 0 });
  });

  /** Returns the contexts of a round without a response, and of its retry. */
  function retried(): { readonly first: number; readonly again: number } {
    add('a', 1_000);
    const first = reads.beginRound(0);
    reads.retry(49, 50);
    expect(reads.waiting).toBe(false);
    reads.retry(50, 50);
    expect(reads.waiting).toBe(true);
    const again = reads.beginRound(50);
    reads.expire(60);
    expect({ waiting: reads.waiting, size: reads.size }).toEqual({ waiting: false, size: 1 });
    return { first, again };
  }

  test('run after the response to a retry, although their first round has failed', () => {
    const { first, again } = retried();
    reads.failed(first);
    expect(events).toEqual([]);
    reads.confirmed(again, at(1), at(9));
    reads.confirmed(first, at(1), at(9));
    expect({ events, size: reads.size }).toEqual({ events: ['a run'], size: 0 });
  });

  test('run after a response that is slower than the retry, but later reads do not', () => {
    const { first } = retried();
    add('b');
    reads.beginRound(70);
    reads.confirmed(first, at(1), at(9));
    expect({ events, size: reads.size }).toEqual({ events: ['a run'], size: 1 });
  });

  test('fail when the core rejects their retry', () => {
    reads.failed(retried().again);
    expect({ events, size: reads.size }).toEqual({ events: ['a no_leader'], size: 0 });
  });

  test('ignore a context of another member or an earlier start', () => {
    add('a');
    const own = reads.beginRound(0);
    for (const context of [own + 1, 2 * BASE, 1]) reads.confirmed(context, at(1), at(9));
    expect(events).toEqual([]);
  });

  test('fail with no_leader when the core rejects their round', () => {
    add('a');
    reads.failed(reads.beginRound(0));
    expect({ events, size: reads.size }).toEqual({ events: ['a no_leader'], size: 0 });
  });

  test('time out at their deadlines in every phase', () => {
    add('applying', 10);
    reads.confirmed(reads.beginRound(0), at(9), at(1));
    add('asked', 20);
    const round = reads.beginRound(0);
    add('asked too', 40);
    const other = reads.beginRound(0);
    add('gathering', 30);
    reads.expire(9);
    expect(events).toEqual([]);
    reads.expire(30);
    expect(events.sort()).toEqual(['applying timeout', 'asked timeout', 'gathering timeout']);
    reads.confirmed(round, at(1), at(9));
    reads.appliedTo(at(9));
    expect(events).toHaveLength(3);
    reads.confirmed(other, at(1), at(9));
    expect(events).toContain('asked too run');
  });

  test('are all rejected when the node stops', () => {
    add('applying');
    reads.confirmed(reads.beginRound(0), at(9), at(1));
    add('asked');
    reads.beginRound(0);
    add('gathering');
    reads.rejectAll(() => new StateError('draining', 'stopping'));
    expect({ events: events.sort(), size: reads.size }).toEqual({
      events: ['applying draining', 'asked draining', 'gathering draining'],
      size: 0,
    });
  });

  test('have different contexts on each member', () => {
    expect(new PendingReads(BASE).beginRound(0)).not.toBe(new PendingReads(2 * BASE).beginRound(0));
  });
});
