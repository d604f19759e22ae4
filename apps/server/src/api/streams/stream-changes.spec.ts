import type { CommitSeq, StreamAppend } from '#contracts';
import { StreamChanges } from './stream-changes';

// Goal: a reader gets appends directly only while it has missed no change and may still read.

type Step = number | 'other' | 'end';
const REFUSED = 0;

/** Reports the steps, of which a number is the tail of an append. Returns the offered appends, and the change to read. */
async function after(before: readonly Step[], during: readonly Step[]): Promise<unknown> {
  const changes = new StreamChanges();
  let seq = 0;
  const report = (step: Step): void => {
    if (step === 'end') return changes.end();
    changes.changed(++seq as CommitSeq, step === 'other' ? undefined : ({ tail: step } as StreamAppend));
  };
  const offered: number[] = [];
  before.forEach(report);
  const next = changes.next(({ tail }) => offered.push(tail) > 0 && tail !== REFUSED);
  during.forEach(report);
  return { offered, seq: await next };
}

test.each<[string, Step[], Step[], number[], number]>([
  ['another change', [], [1, 2, 'other', 3], [1, 2], 4],
  ['a refused append', [], [1, REFUSED, 2], [1, REFUSED], 3],
  ['a change before the wait', [1], [2], [], 1],
  ['the end of the wait', [], [1, 'end', 2], [1], 2],
])('offers no append after %s', async (...[, before, during, offered, seq]) => {
  expect(await after(before, during)).toEqual({ offered, seq });
});
