import { ConflictError } from '../errors.js';
import { AppendWindow } from './append-window.js';
import { type AppendRequest, Appends } from './appends.js';

interface HeldRequest extends AppendRequest {
  readonly succeed: () => void;
  readonly fail: (error: Error) => void;
}

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Goal: appends are combined, and a failure leaves no gap. Method: requests that succeed or fail when the test decides. */
describe('appends', () => {
  let requests: HeldRequest[];
  let received: () => void;
  let window: AppendWindow;
  beforeEach(() => {
    requests = [];
    window = new AppendWindow();
  });
  afterEach(() => jest.useRealTimers());

  const writer = (isJson = false): Appends =>
    new Appends(isJson, window, ({ headers, body }) => {
      const outcome = new Promise<void>((succeed, fail) => requests.push({ headers, body, succeed, fail }));
      received?.();
      return outcome;
    });

  /** Waits for a request and returns its content. */
  async function sent(number: number): Promise<string> {
    while (requests.length < number) await new Promise<void>((resolve) => (received = resolve));
    return new TextDecoder().decode(requests[number - 1]?.body);
  }

  test('made during a request share the next one, in order', async () => {
    const appends = writer(true);
    const done = [appends.add(bytes('1'))];
    expect(await sent(1)).toBe('[1]');
    done.push(...['2', '3', '4'].map((value) => appends.add(bytes(value))));
    requests[0]?.succeed();
    expect(await sent(2)).toBe('[2,3,4]');
    requests[1]?.succeed();
    await Promise.all(done);
    expect(requests.map(({ headers }) => headers['producer-seq'])).toEqual(['0', '1']);
  });

  describe('of many streams', () => {
    const STREAMS = 500;

    /** Appends to each stream, and returns the first stream that has to wait. */
    async function firstWaiting(): Promise<Appends> {
      jest.useFakeTimers();
      const streams = Array.from({ length: STREAMS }, () => writer());
      for (const appends of streams) void appends.add('a').catch(() => undefined);
      await jest.advanceTimersByTimeAsync(0);
      expect(requests.length).toBeLessThan(STREAMS);
      return streams[requests.length] as Appends;
    }

    test.each(['succeed', 'fail'] as const)('wait until others %s, and gather data', async (end) => {
      void (await firstWaiting()).add('b');
      const next = requests.length + 1;
      requests[0]?.[end](new Error('failed'));
      expect(await sent(next)).toBe('ab');
    });

    test("don't wait for requests that hang", async () => {
      await firstWaiting();
      await jest.advanceTimersByTimeAsync(200);
      expect(requests).toHaveLength(STREAMS);
    });

    test("don't wait if the node is distant", async () => {
      jest.useFakeTimers();
      const first = writer().add('a');
      await jest.advanceTimersByTimeAsync(80);
      requests.pop()?.succeed();
      await first;
      for (let count = 0; count < STREAMS; count++) void writer().add('a');
      await jest.advanceTimersByTimeAsync(0);
      expect(requests).toHaveLength(STREAMS);
    });
  });

  test('that wait fail with an earlier one; later ones have a new epoch', async () => {
    const appends = writer();
    const first = appends.add(bytes('a'));
    await sent(1);
    const second = appends.add(bytes('b'));
    const refused = new ConflictError({ status: 409 });
    requests[0]?.fail(refused);
    await expect(first).rejects.toBe(refused);
    await expect(second).rejects.toBe(refused);
    void appends.add(bytes('c'));
    expect(await sent(2)).toBe('c');
    expect(requests[1]?.headers).toMatchObject({ 'producer-epoch': '1', 'producer-seq': '0' });
  });

  test('of a source stop when the server is too slow, and when one has failed', async () => {
    const appends = writer();
    let read = 0;
    function* source(): Generator<Uint8Array> {
      for (; ; read++) yield new Uint8Array(1024 * 1024);
    }
    const all = appends.addAll(source() as unknown as AsyncIterable<Uint8Array>);
    await sent(1);
    // One request is in progress. The source is only read while less than two more wait.
    expect(read).toBeLessThanOrEqual(3);
    requests[0]?.succeed();
    await sent(2);
    expect(read).toBeLessThanOrEqual(4);
    const refused = new ConflictError({ status: 409 });
    requests[1]?.fail(refused);
    await expect(all).rejects.toBe(refused);
    expect(read).toBeLessThanOrEqual(5);
  });
});
