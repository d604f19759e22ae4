/** Goal: index builds leave most of the time to writes, and still complete. Method: steps of all kinds. */
import { pauseAfter } from './step-pace';

describe('the pause after a step of a build', () => {
  it('is zero without other writes, however long the step took', () => {
    for (const tookMs of [0, 1, 10, 10_000]) expect(pauseAfter({ tookMs, others: 0 })).toBe(0);
  });

  it('is three times the step during other writes, up to a limit', () => {
    expect(pauseAfter({ tookMs: 10, others: 1 })).toBe(30);
    expect(pauseAfter({ tookMs: 20, others: 500 })).toBe(60);
    expect(pauseAfter({ tookMs: 60_000, others: 1 })).toBe(250);
  });
});
