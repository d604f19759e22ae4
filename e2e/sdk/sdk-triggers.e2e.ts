import { randomUUID } from 'node:crypto';
import {
  Client,
  InvalidRequestError,
  NotFoundError,
  PreconditionFailedError,
} from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';

/** Goal: the client manages triggers, and sends runs in batches. Method: a real node. */
const scratch = new Scratch();
let client: Client;
beforeAll(async () => {
  client = new Client((await scratch.start({ dataDir: await scratch.folder() })).url, { token: null });
});
afterAll(() => scratch.clear());

it.each(['stream', 't/a'])('puts, pauses, lists and deletes triggers in the namespace %s', async (ns) => {
  const { triggers } = client.runs(ns);
  const definition = { cron: '0 7 * * *', timeZone: 'Asia/Tokyo', input: { text: 'Hello' } };
  const daily = await triggers.put('user/é 1', definition);
  expect(daily).toMatchObject({ ...definition, namespace: ns, state: 'active', lastRun: null });
  expect(daily.nextAt).toContain('T22:00:00');
  expect(await triggers.put(daily.id, definition)).toEqual(daily);
  await triggers.put(daily.id, { ...daily, paused: true });
  expect(await triggers.get(daily.id)).toMatchObject({ ...definition, state: 'paused' });

  await triggers.put('..', { everySeconds: 3_600 });
  expect((await triggers.list()).map(({ id }) => id)).toEqual(['..', daily.id]);
  expect(await triggers.list({ prefix: 'user/é ' })).toMatchObject([{ id: daily.id }]);
  await triggers.delete('..');
  await expect(triggers.get('..')).rejects.toThrow(NotFoundError);
  await expect(triggers.put('bad', { cron: 'often' })).rejects.toThrow(InvalidRequestError);
});

it('resumes a filter from its response, which then sends a run', async () => {
  const ns = randomUUID();
  const runs = client.runs(ns);
  const changes = { prefix: 'tickets/', where: { '$.status': 'open' } };
  const paused = await runs.triggers.put('triage', { changes, paused: true });
  await runs.triggers.put('triage', { ...paused, paused: false });
  await client.put(ns, { id: 'tickets/1', body: { status: 'open' } });
  await until('the firing', async () => (await runs.triggers.get('triage')).lastRun !== null);
  expect(await runs.list()).toMatchObject([{ trigger: { id: 'triage', objectId: 'tickets/1' } }]);
});

it('sends a run with the writes of a batch or not at all, and once for an idempotency key', async () => {
  const ns = randomUUID();
  const operations = [
    { op: 'put', id: 'order', if_none_match: '*' },
    { op: 'send', thread: 't', input: 'ship' },
  ] as const;
  const first = await client.batch(ns, operations, { idempotencyKey: 'key' });
  expect(await client.batch(ns, operations, { idempotencyKey: 'key' })).toEqual(first);
  await expect(client.batch(ns, operations)).rejects.toThrow(PreconditionFailedError);
  const [run, ...others] = await client.runs(ns).list();
  expect([first.results[1], others]).toMatchObject([{ id: run?.id, input: 'ship' }, []]);
});

it('lets the handler of a task send a run with the id of that task', async () => {
  const tasks = client.namespace(randomUUID());
  await tasks.put({ id: 'order', type: 'task' });
  const stop = new AbortController();
  const worker = tasks.work(
    ({ id }) => [
      { op: 'send', id, thread: 't' },
      { op: 'delete', id },
    ],
    { filter: { type: 'task' }, signal: stop.signal },
  );
  await until('the end of the task', async () => (await tasks.count({ type: 'task' })) === 0);
  stop.abort();
  await worker;
  expect(await client.runs(tasks.name).list()).toMatchObject([{ id: 'order' }]);
});
