import { Client } from '../index.js';

// Goal: a client that sends more than a node can take slows down, and only a node that takes nothing fails its calls.
// Method: a `fetch` that accepts one request in each second, and a simulated clock.

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

test.each([
  [Infinity, 30],
  [3, 3],
])('if the node accepts %d calls, %d of 30 succeed with two retries', async (accepted, succeeded) => {
  const seconds = new Set<number>();
  const fetch = () => {
    const second = Math.floor(Date.now() / 1_000);
    const isFull = seconds.has(second) || seconds.size >= accepted;
    if (!isFull) seconds.add(second);
    const problem = { status: 503, code: 'overloaded', retry_after: 1 };
    return Promise.resolve(
      isFull ? Response.json(problem, { status: 503 }) : Response.json({ id: 'a', commit_seq: 1 }),
    );
  };
  const client = new Client('http://node', { fetch, retry: { maxRetries: 2 } });
  const calls = Promise.allSettled(Array.from({ length: 30 }, (_, at) => client.get('n', `${at}`)));
  await jest.advanceTimersByTimeAsync(300_000);
  expect((await calls).filter(({ status }) => status === 'fulfilled')).toHaveLength(succeeded);
});
