import { RequestLimit } from './request-limit';

/** Goal: requests wait for their turn, but not for a slow one. Method: requests that the test ends, and a simulated clock. */
describe('a limit of one request', () => {
  beforeEach(() => jest.useFakeTimers());
  afterEach(() => jest.useRealTimers());

  function started(...maxWaitsMs: (number | undefined)[]): (() => void)[] {
    const limit = new RequestLimit(1);
    const ends: (() => void)[] = [];
    for (const ms of maxWaitsMs) void limit.run(() => new Promise<void>((end) => ends.push(end)), ms);
    return ends;
  }

  it('starts the next one after a response, or when a request is slow', async () => {
    const ends = started(undefined, undefined, undefined, undefined);
    await jest.advanceTimersByTimeAsync(0);
    expect(ends).toHaveLength(1);
    ends[0]?.();
    await jest.advanceTimersByTimeAsync(0);
    expect(ends).toHaveLength(2);
    await jest.advanceTimersToNextTimerAsync();
    ends[1]?.();
    await jest.advanceTimersByTimeAsync(0);
    expect(ends).toHaveLength(3);
  });

  it('starts a request that may wait no longer', async () => {
    const ends = started(undefined, undefined, 10);
    await jest.advanceTimersByTimeAsync(10);
    expect(ends).toHaveLength(2);
  });
});
