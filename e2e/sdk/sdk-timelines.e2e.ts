import { Client, NotFoundError, type RunHandler, type ServeOptions } from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { servedRun } from '../launcher/served-run';

/** Goal: the timeline has each try of an effect, which causes no request and no failure. Method: a worker on a real node. */
const scratch = new Scratch();
let url: string;
beforeAll(async () => {
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
});
afterAll(() => scratch.clear());

interface Served {
  readonly status: string;
  /** The names and the errors of the effects in the timeline. */
  readonly tries: readonly (readonly [string | null, string | null])[];
  /** The bodies of the worker's reports. */
  readonly reports: readonly string[];
}

/** `change` rewrites the bodies of requests and responses, as another version of the server would need or send them. */
async function served(
  handler: RunHandler,
  options: ServeOptions = {},
  change = (body: string) => body,
): Promise<Served> {
  const reports: string[] = [];
  const client = new Client(url, {
    token: null,
    fetch: async (target, init) => {
      const isReport = (target as string).endsWith('/reports');
      if (isReport) reports.push(init?.body as string);
      const response = await fetch(target, isReport ? { ...init, body: change(init?.body as string) } : init);
      const hasRuns = (target as string).endsWith('/claim') && response.status === 200;
      return hasRuns ? new Response(change(await response.text()), response) : response;
    },
  });
  const { id, namespace = '', status } = await servedRun(client, handler, options);
  const effects = (await client.runs(namespace).timeline(id)).filter(({ type }) => type === 'effect');
  return { status, reports, tries: effects.map(({ name, error }) => [name, error] as const) };
}

function failingOnce(error: unknown): () => void {
  const errors = [error];
  return () => {
    if (errors.length > 0) throw errors.pop();
  };
}

test.each([600, 0])('each try is listed once, with suspendAfterSeconds %i', async (suspendAfterSeconds) => {
  const model = failingOnce(new RangeError('429 from the model'));
  const tool = failingOnce(new TypeError('outage'));
  const handler: RunHandler = async (run) => {
    await run.once('model', model, { retry: { delaySeconds: 0.01 } });
    await run.once('outer', () => run.once('inner', () => null));
    await run.once('tool', tool);
  };
  expect([...(await served(handler, { suspendAfterSeconds })).tries].sort()).toEqual([
    ['inner', null],
    ['model', null],
    ['model', 'RangeError: 429 from the model'],
    ['outer', null],
    ['tool', null],
    ['tool', 'TypeError: outage'],
  ]);
});

test('tries cause no report, and a server without timelines gets none', async () => {
  const handler: RunHandler = async (run) => {
    for (const name of ['a', 'b']) await run.once(name, () => null);
  };
  const current = await served(handler);
  const older = await served(handler, {}, (body) => body.replace('"timeline":true,', ''));
  expect(current.reports.map((body) => body.includes('"tries"'))).toEqual([true, true, false]);
  expect(older.reports.map((body) => body.includes('"tries"'))).toEqual([false, false, false]);
});

test('a run continues if the server refuses its tries', async () => {
  const handler: RunHandler = (run) => run.once('a', () => null);
  const { status, reports } = await served(handler, {}, (body) => body.replace('"ago_ms":', '"unknown":'));
  expect(status).toBe('done');
  expect(reports.map((body) => body.includes('"tries"'))).toEqual([true, false, false]);
});

// A try that is sent ahead of its result takes twice the space. In these two tests, both fit into a timeline.
test('more tries than a report can hold are listed once', async () => {
  const names = Array.from({ length: 135 }, (_, at) => `${at}`.padEnd(100));
  const { tries } = await served((run) => Promise.all(names.map((name) => run.once(name, () => null))));
  expect(tries.map(([name]) => name).sort()).toEqual(names.sort());
});

test('more failed tries than a report can hold keep their errors', async () => {
  const names = Array.from({ length: 115 }, (_, at) => `${at}`.padEnd(100));
  const handler: RunHandler = (run) =>
    Promise.allSettled(names.map((name) => run.once(name, failingOnce(new RangeError('429'))))).then(
      () => null,
    );
  const expected = names.map((name) => [name, 'RangeError: 429']);
  expect([...(await served(handler)).tries].sort()).toEqual(expected.sort());
  const refused = await served(handler, {}, (body) => body.replace('"ago_ms":', '"unknown":'));
  expect(refused.status).toBe('done');
});

test('a checkpoint is not listed, and an error that a function has caught is', async () => {
  const handler: RunHandler = async (run) => {
    await run.once('state', failingOnce(new Error('missing')), { checkpoint: true }).catch(() => null);
    await run.once('state', () => 1, { checkpoint: true });
    await run.once('model', () => null, { caughtError: () => new RangeError('429') });
  };
  expect((await served(handler)).tries).toEqual([['model', 'RangeError: 429']]);
});

test('a try is listed although its result is refused', async () => {
  const { status, tries } = await served((run) => run.once('large', () => 'x'.repeat(1_100_000)));
  expect({ status, tries }).toEqual({ status: 'failed', tries: [['large', null]] });
});

test('a function that outlasts its attempt is listed', async () => {
  const handler: RunHandler = (run) =>
    new Promise((resolve) => void run.once('endless', () => new Promise(() => resolve(null))));
  const { tries } = await served(handler, { drainSeconds: 0.05 });
  expect(tries).toEqual([['endless', 'the attempt has ended before this function']]);
});

test('any error becomes a short text', async () => {
  const errors = [new Error(`\ud83d${'é'.repeat(100_000)}`), Object.create(null), undefined];
  const handler: RunHandler = async (run) => {
    for (const [at, error] of errors.entries()) await run.once(`${at}`, failingOnce(error)).catch(() => null);
  };
  expect([...(await served(handler)).tries].sort()).toEqual([
    ['0', `Error: \ufffd${'é'.repeat(95)}`],
    ['1', 'Error: {}'],
    ['2', 'Error: undefined'],
  ]);
});

test('an unknown run has no timeline', async () => {
  await expect(new Client(url, { token: null }).runs('a').timeline('none')).rejects.toThrow(NotFoundError);
});
