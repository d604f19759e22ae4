import {
  Client,
  ConfigurationError,
  InvalidRequestError,
  type Namespace,
  type WorkOptions,
} from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';

type Handler = Parameters<Namespace['work']>[0];
const OPEN = { tags: { status: 'open' } };
const DONE = { tags: { status: 'done' } };
const AGAIN = { not_before: '2001-01-01T00:00:00Z' };

/** Goal: workers count, abandon and report tasks as documented. Method: one task for each rule, on a real node. */
describe('a worker', () => {
  const scratch = new Scratch();
  let client: Client;
  let tasks: Namespace;
  let number = 0;
  let errors: unknown[];
  beforeAll(async () => {
    client = new Client((await scratch.start({ dataDir: await scratch.folder() })).url, { token: null });
  });
  beforeEach(async () => {
    errors = [];
    tasks = client.namespace(`agent://work-${++number}`);
    await tasks.put({ id: 'a', ...OPEN });
  });
  afterAll(() => scratch.clear());

  /** Works until the task is finished or abandoned, and returns the attempts of its runs. */
  async function runs(handler: Handler, options: WorkOptions = {}): Promise<unknown[]> {
    const attempts: unknown[] = [];
    const stop = new AbortController();
    const defaults = {
      filter: OPEN,
      maxAttempts: 2,
      retryDelayMs: 1,
      onError: (error: unknown) => errors.push(error),
    };
    const working = tasks.work(
      (task, context) => {
        attempts.push(task.attempts);
        return handler(task, context);
      },
      { ...defaults, ...options, signal: stop.signal },
    );
    await until('the end of the task', async () => {
      const task = await tasks.query(OPEN).first();
      return task === undefined || task.not_before?.startsWith('9999') === true;
    });
    stop.abort();
    await working;
    return attempts;
  }
  const fail = () => Promise.reject(new Error('planned'));

  test('counts only consecutive failures', async () => {
    const results = [
      fail,
      AGAIN,
      fail,
      [{ op: 'put', id: 'log' }],
      fail,
      [{ op: 'patch', id: 'a', patch: [] }],
      DONE,
    ];
    const attempts = await runs(() => {
      const result = results.shift();
      return result === fail ? fail() : Promise.resolve(result as object);
    });
    expect(attempts).toEqual([1, 2, 1, 2, 1, 2, 1]);
  });

  test('gives a task all attempts if it is put again after it was abandoned', async () => {
    expect(await runs(fail)).toEqual([1, 2]);
    await tasks.put({ id: 'a', ...OPEN });
    expect(await runs(fail)).toEqual([1, 2]);
  });

  test('abandons a task whose workers die, also if they write it', async () => {
    expect(await runs((_, { lease }) => lease.release())).toEqual([1, 2]);
    await tasks.put({ id: 'a', ...OPEN, attempts: 0 });
    const attempts = await runs(async ({ attempts: body }, { lease, view }) => {
      await view.patch('a', { body });
      await lease.release();
    });
    expect(attempts).toEqual([1, 2, 3, 4]);
  });

  test('runs a task again that is put with the same content during its run', async () => {
    let puts = 3;
    const attempts = await runs(async () => void (puts-- > 0 && (await tasks.put({ id: 'a', ...OPEN }))));
    expect(attempts).toEqual([1, 1, 1, 1]);
  });

  test('lets a later run repeat a write to the task with the same idempotency key', async () => {
    const attempts = await runs(async ({ attempts: run }, { view }) => {
      await view.patch('a', { body: 'started' }, { idempotencyKey: 'start' });
      return run === 1 ? fail() : DONE;
    });
    expect([attempts, errors.length]).toEqual([[1, 2], 1]);
  });

  test.each([
    [new Error(`${'.'.repeat(253)}🚧 closed`), '.'.repeat(253)],
    [new Error('cut 🚧'.slice(0, -1)), 'cut \ufffd'],
    [new Error('x'.repeat(5_000_000)), 'x'.repeat(256)],
    [new RangeError(), 'RangeError'],
    [{ status: 502 } as unknown as Error, '{"status":502}'],
  ])('keeps the beginning of error %#', async (error, text) => {
    await runs(() => Promise.reject(error), { maxAttempts: 1 });
    expect((await tasks.get('a')).tags['error']).toBe(text);
  });

  test.each([
    [{ ttl_seconds: -1 }, InvalidRequestError],
    [true, ConfigurationError],
  ])('reports the result %j, which cannot be written, as a failure', async (result, Class) => {
    expect(await runs(() => Promise.resolve(result as object))).toEqual([1, 2]);
    expect(errors).toEqual([expect.any(Class), expect.any(Class)]);
  });

  test('abandons a task that has no room for more tags', async () => {
    const tags = Object.fromEntries(Array.from({ length: 63 }, (_, at) => [`tag-${at}`, '']));
    await tasks.patch('a', { tags });
    expect(await runs(fail)).toEqual([1, 2]);
  });

  test('gives back a task that it claims while it stops', async () => {
    const stop = new AbortController();
    const working = tasks.work(fail, { signal: stop.signal, maxAttempts: 1 });
    stop.abort();
    await working;
    expect(await runs(() => Promise.resolve(DONE), { maxAttempts: 1 })).toEqual([1]);
  });

  test('logs the error of a handler, unless the program takes it', async () => {
    const warn = jest.spyOn(console, 'warn').mockImplementation(() => undefined);
    const error = new Error('misspelled');
    await runs(() => Promise.reject(error), { onError: undefined as never });
    await tasks.put({ id: 'a', ...OPEN });
    await runs(() => Promise.reject(error));
    expect(warn.mock.calls).toEqual([
      ['%s', 'agentstate: task "a": attempt 1 failed:', error],
      ['%s', 'agentstate: task "a": the task is abandoned:', error],
    ]);
    warn.mockRestore();
  });
});
