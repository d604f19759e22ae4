import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import { Client, mintToken, type Run } from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { adminToken, isAlive, poolWorker, SIGNING_KEY, WorkersLauncher } from '../launcher/workers-launcher';

/** Goal: each tenant has its own process, and ending one costs no attempt. Method: real processes, with unchanged workers. */
const scratch = new Scratch();
let client: Client;
let environment: NodeJS.ProcessEnv;
beforeEach(async () => {
  const { url } = await scratch.start({
    dataDir: await scratch.folder(),
    environment: { CAP_KEY_ACTIVE: SIGNING_KEY },
  });
  const token = await adminToken();
  client = new Client(url, { token });
  environment = { AGENTSTATE_ENDPOINT: url, AGENTSTATE_TOKEN: token };
});
afterEach(() => scratch.clear());

function launch(options: readonly string[], command: readonly string[], variables = {}): WorkersLauncher {
  const launcher = new WorkersLauncher([...options, '--', ...command], { ...environment, ...variables });
  scratch.keep({ stop: () => launcher.kill() });
  return launcher;
}

const send = (ns: string, input: unknown = null): Promise<Run> => client.runs(ns).send('chat', input);
const reaches = ({ namespace = '', id }: Run, status: string): Promise<Run> =>
  until(`the status ${status} in ${namespace}`, async () => {
    const run = await client.runs(namespace).get(id);
    return run.status === status && run;
  });
const outputOf = async (ns: string, input?: unknown): Promise<unknown> =>
  (await reaches(await send(ns, input), 'done')).output;
const hasPrinted = (launcher: WorkersLauncher, text: string): Promise<boolean> =>
  until(text, () => launcher.printed.some((line) => line.includes(text)));
const ends = (processId: unknown): Promise<boolean> =>
  until('the end of the process', () => !isAlive(processId as number));

async function permitEnds({ namespace = '', id }: Run): Promise<void> {
  const { tags } = await client.get(namespace, `runs/run/${id}`);
  const body = { permits: [{ namespace, permit: tags['permit'] }] };
  await until('the end of the permit', async () =>
    JSON.stringify((await client.request('POST', '/v1/t%2F*/runs/work', { body })).json).includes('"ended"'),
  );
}

const PROCESS_ID = poolWorker('() => process.pid');
/** It runs until the object `go` exists. */
const UNTIL_GO = poolWorker(`async ({ namespace }) => {
  console.log('working in', process.pid);
  while (!(await client.get(namespace, 'go').catch(() => false))) await new Promise((resolve) => setTimeout(resolve, 20));
  return process.pid;
}`);

test('a process reaches only its tenant and its grants, and has no secret of the launcher', async () => {
  const file = path.join(await scratch.folder(), 'token');
  await writeFile(file, `${environment['AGENTSTATE_TOKEN']}\n`);
  for (const ns of ['t/other', 'knowledge']) await client.put(ns, { id: 'plan' });
  const handler = `async () => {
    const statusOf = (ns) => client.get(ns, 'plan').then(() => 200, ({ status }) => status);
    console.error('hello');
    return [await statusOf('t/other'), await statusOf('knowledge'), process.env];
  }`;
  const secrets = {
    CAP_KEY_ACTIVE: SIGNING_KEY,
    COPY: `key=${SIGNING_KEY}`,
    MY_TOKEN_FILE: file,
    OTHER: await mintToken(SIGNING_KEY, { ns: '*', ops: ['GET'] }),
  };
  const launcher = launch(['--grant', 'knowledge'], poolWorker(handler), { ...secrets, MODEL: 'small' });
  const [other, knowledge, variables] = (await outputOf('t/a')) as [number, number, Record<string, string>];
  expect([other, knowledge]).toEqual([403, 200]);
  expect(variables).toMatchObject({ AGENTSTATE_TENANT: 't/a', MODEL: 'small' });
  expect(Object.keys(secrets).filter((name) => name in variables)).toEqual([]);
  expect(Object.values(variables)).not.toContain(environment['AGENTSTATE_TOKEN']);
  await hasPrinted(launcher, 't/a | hello');
});

test('a tenant with a backlog and one with a question leave their place to the next', async () => {
  const handler = `async ({ input, namespace, ask }) => {
    if (input === 'again') await client.runs(namespace).send('chat', input, { delaySeconds: 0.01 });
    await new Promise((resolve) => setTimeout(resolve, 100));
    return input === 'ask' ? ask('sure') : process.pid;
  }`;
  launch(['--max', '1'], poolWorker(handler));
  const asking = await reaches(await send('t/asks', 'ask'), 'waiting');
  const first = await outputOf('t/busy', 'again');
  expect(await outputOf('t/quiet')).not.toBe(first);
  await client.runs('t/asks').answer(asking.id, 'sure', 'yes');
  expect(await reaches(asking, 'done')).toMatchObject({ output: 'yes', attempts: 1 });
  const busy = await client.runs('t/busy').list();
  expect(busy.filter(({ attempts }) => attempts > 1)).toEqual([]);
});

test.each<[string, readonly string[], () => Promise<unknown>]>([
  ['when it is idle', ['--idle-seconds', '1'], () => Promise.resolve()],
  ['before its token expires', ['--token-seconds', '30'], () => Promise.resolve()],
  [
    'at a rewind',
    [],
    async () => client.rewind('t/a', { atSeq: (await client.put('t/a', { id: 'x' })).commit_seq }),
  ],
  ['at a removal', [], () => client.removeNamespace('t/a', { wait: true })],
])('a process ends %s, and the next run gets another one', async (_, options, cause) => {
  launch(options, PROCESS_ID);
  const first = await outputOf('t/a');
  await cause();
  await ends(first);
  expect(await outputOf('t/a')).not.toBe(first);
});

test('only the runs of the named agents start a process', async () => {
  const launcher = launch(['--agent', '', '--max', '1'], UNTIL_GO);
  await client.runs('t/a').send('chat', null, { agent: 'other' });
  await client.put('t/b', { id: 'go' });
  await outputOf('t/b');
  expect(launcher.printed.filter((line) => line.includes('t/a'))).toEqual([]);
});

test('a command that crashes at its start is reported, and retried with growing delays', async () => {
  await send('t/a');
  const launcher = launch([], [process.execPath, '-e', 'process.exit(3)']);
  await hasPrinted(launcher, 'the worker of t/a exited with code 3; retrying in 2 s');
});

test('a signal lets the running run finish, and starts no other', async () => {
  const launcher = launch([], UNTIL_GO);
  const [running, queued] = [await reaches(await send('t/a'), 'running'), await send('t/a')];
  const exit = launcher.stop();
  await hasPrinted(launcher, 'waiting for the running runs');
  await permitEnds(running);
  await client.put('t/a', { id: 'go' });
  expect(await exit).toEqual({ code: 0, signal: null });
  const done = await reaches(running, 'done');
  expect([done.attempts, isAlive(done.output as number)]).toEqual([1, false]);
  expect(await client.runs('t/a').get(queued.id)).toMatchObject({ status: 'queued', attempts: 0 });
});

test('a worker behind a shell finishes its late write and its handler of SIGTERM', async () => {
  const handler = `({ namespace }) => {
    const save = (id) => new Promise((resolve) => setTimeout(resolve, 300)).then(() => client.put(namespace, { id }));
    process.once('SIGTERM', () => save('trace').then(() => process.exit()));
    void save('memory');
    return process.pid;
  }`;
  launch(['--max', '1'], ['sh', '-c', '"$@"; true', 'sh', ...poolWorker(handler)]);
  const [first] = [await outputOf('t/a'), await outputOf('t/b')];
  await ends(first);
  for (const id of ['memory', 'trace']) expect(await client.get('t/a', id)).toMatchObject({ id });
});

test('a tenant with endless runs leaves a place to the others', async () => {
  launch(['--max', '2', '--linger-seconds', '0', '--token-seconds', '8'], UNTIL_GO);
  const endless = await reaches(await send('t/a'), 'running');
  await permitEnds(endless);
  await client.runs('t/a').send('another thread', null);
  await client.put('t/b', { id: 'go' });
  await outputOf('t/b');
  expect(await client.runs('t/a').list({ status: 'running' })).toHaveLength(1);
});

test.each([
  ['t/*', 'would give each process all tenants'],
  ['admin://other', 'does not cover'],
])('the grant %s is refused', async (grant, text) => {
  const launcher = launch(['--grant', grant], PROCESS_ID);
  await launcher.exit;
  expect(launcher.output).toContain(text);
});

test('no process outlives a killed launcher', async () => {
  const launcher = launch([], PROCESS_ID);
  const processId = await outputOf('t/a');
  await launcher.kill();
  await expect(ends(processId)).resolves.toBe(true);
});

test('a server without tokens is refused', async () => {
  const { url } = await scratch.start({ dataDir: await scratch.folder() });
  const launcher = launch([], PROCESS_ID, { AGENTSTATE_ENDPOINT: url, AGENTSTATE_TOKEN: '' });
  expect([(await launcher.exit).code, launcher.output]).toEqual([
    1,
    expect.stringContaining('has no tokens'),
  ]);
});
