import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import path from 'node:path';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import type { startServer } from '../../apps/testing/src/main';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { entity, type Graph, McpClient } from '../launcher/mcp-clients';

/** Goal: the commands of a user's first minutes work, and leave nothing behind. Method: run the compiled program. */
const PROGRAM = path.join(__dirname, '../../bin/agentstate');
const TESTING = path.join(__dirname, '../../dist/program/testing.js');
const testing = () => jest.requireActual<{ startServer: typeof startServer }>(TESTING);

const scratch = new Scratch();
const children: ChildProcessWithoutNullStreams[] = [];
const hasEnded = (child: ChildProcessWithoutNullStreams) => (child.exitCode ?? child.signalCode) !== null;

afterEach(async () => {
  for (const child of children.splice(0))
    if (child.kill('SIGKILL')) await until('the end', () => hasEnded(child));
  await scratch.clear();
});

/** Starts a process, and waits until it prints a URL. */
async function started(command: string, args: string[], env: Record<string, string> = {}) {
  const child = spawn(command, args, { env: { PATH: process.env['PATH'], ...env } });
  children.push(child);
  const output = { out: '', err: '' };
  child.stdout.on('data', (text) => (output.out += String(text)));
  child.stderr.on('data', (text) => (output.err += String(text)));
  const url = await until('a URL', () => {
    if (hasEnded(child)) throw new Error(output.err);
    return /https?:\/\/127\.0\.0\.1:\d+/.exec(output.out)?.[0];
  });
  return { child, output, url };
}

const put = (url: string, ns = 'demo', headers = {}) =>
  fetch(`${url}/v1/${encodeURIComponent(ns)}/objects`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify({ id: 'a', body: 'x'.repeat(1_000) }),
  }).then(({ status }) => status);

/** The ids of the processes that have a folder in their command line. */
const processesWith = (text: string) =>
  spawnSync('ps', ['-A', '-ww', '-o', 'pid=,args='], { encoding: 'utf8' })
    .stdout.split('\n')
    .filter((line) => line.includes(text))
    .map((line) => parseInt(line));

describe('dev', () => {
  test('greets, leads to the console, and explains a busy port or folder', async () => {
    const folder = await scratch.folder();
    const { child, output, url } = await started(PROGRAM, ['dev', '--port', '0', '--data-dir', folder]);
    expect(output.out).toContain(`Console  ${url}/ui/\n`);
    const page = await fetch(url);
    expect([page.status, page.url]).toEqual([200, `${url}/ui/`]);
    expect(await put(url)).toBe(200);

    const { port } = new URL(url);
    const busyPort = await agentstate(['dev', '--port', port, '--temporary']);
    expect([busyPort.code, busyPort.err]).toEqual([1, expect.stringContaining(`port ${port} is in use.`)]);
    const busyFolder = await agentstate(['dev', '--port', '0', '--data-dir', folder]);
    expect([busyFolder.code, busyFolder.err]).toEqual([
      1,
      expect.stringContaining(`folder ${folder} is in use`),
    ]);

    child.kill('SIGINT');
    expect(await once(child, 'close')).toEqual([0, null]);
    expect(output.err).toMatch(/^\d\d:\d\d:\d\d info {2}agentstate is stopping signal=SIGINT$/m);
  });

  test.each(['--port=http', '--port=65536', '--data-dir=', '--temporary --data-dir=a'])(
    'refuses %s',
    async (args) => {
      expect((await agentstate(['dev', ...args.split(' ')])).code).toBe(2);
    },
  );

  test.each(['1', '2'])('an attached, temporary node of %s shards ends with stdin', async (shards) => {
    const TMPDIR = await scratch.folder();
    const args = ['dev', '--attached', '--temporary', '--port=0'];
    const { child, output, url } = await started(PROGRAM, args, { TMPDIR, SHARDS: shards });
    expect((await fetch(`${url}/ready`)).status).toBe(200);
    expect(await put(url)).toBe(200);
    const files = readdirSync(TMPDIR, { recursive: true, encoding: 'utf8' });
    const blocks = files.map(
      (file) => statSync(path.join(TMPDIR, file), { throwIfNoEntry: false })?.blocks ?? 0,
    );
    expect(blocks.reduce((sum, count) => sum + count * 512, 0)).toBeLessThan(20_000_000 * Number(shards));

    child.stdin.end();
    expect(await once(child, 'close')).toEqual([0, null]);
    expect(output.out).toBe(`{"url":"${url}"}\n`);
    expect(readdirSync(TMPDIR)).toEqual([]);
  });

  test('an attached node ends with its parent, although stdin stays open', async () => {
    const TMPDIR = await scratch.folder();
    const input = path.join(await scratch.folder(), 'input');
    const script = 'mkfifo "$1"; "$0" dev --attached --temporary --port=0 <>"$1" & wait';
    const { child } = await started('sh', ['-c', script, PROGRAM, input], { TMPDIR });
    expect(readdirSync(TMPDIR)).toHaveLength(1);
    child.kill('SIGKILL');
    await until('the end of the node', () => readdirSync(TMPDIR).length === 0);
  });
});

describe('startServer', () => {
  test('keeps a given folder, and takes only the given variables', async () => {
    const dataDir = await scratch.folder();
    jest.replaceProperty(process, 'env', { ...process.env, CAP_KEY_ACTIVE: 'A'.repeat(44) });
    const first = await testing().startServer({ dataDir });
    jest.restoreAllMocks();
    expect(await put(first.url)).toBe(200);
    await Promise.all([first.stop(), first.stop()]);
    await expect(fetch(first.url)).rejects.toThrow();

    const { url, stop } = await testing().startServer({ dataDir, env: { MAX_BODY_BYTES: '100' } });
    expect([(await fetch(`${url}/v1/demo/objects/a`)).status, await put(url)]).toEqual([200, 413]);
    await stop();
  });

  test('rejects with the reason of a failed start', async () => {
    await expect(testing().startServer({ env: { LOG_LEVEL: 'loud' } })).rejects.toThrow(/LOG_LEVEL must be/);
  });

  test.each([
    ['is killed', 'setInterval(() => {}, 1000)'],
    ['forgets to stop it', 'process.stdin.resume()'],
  ])('leaves nothing if an ES module %s', async (end, wait) => {
    const TMPDIR = await scratch.folder();
    const script = `import { startServer } from ${JSON.stringify(TESTING)}; console.log((await startServer()).url); ${wait}`;
    const { child, url } = await started(process.execPath, ['--input-type=module', '-e', script], { TMPDIR });
    expect(readdirSync(TMPDIR)).toHaveLength(1);
    if (end === 'is killed') child.kill('SIGKILL');
    else child.stdin.end();
    await until('the end of the node', () => readdirSync(TMPDIR).length === 0);
    await expect(fetch(url)).rejects.toThrow();
  });
});

describe('mcp --data-dir', () => {
  async function connect(folder: string) {
    const transport = new StdioClientTransport({ command: PROGRAM, args: ['mcp', '--data-dir', folder] });
    return { client: await McpClient.over(transport), pid: transport.pid! };
  }
  const remember = (client: McpClient, name: string) =>
    client.call('create_entities', { entities: [entity(name)] });
  const names = async (client: McpClient) =>
    (await client.call<Graph>('read_graph')).entities.map(({ name }) => name).sort();

  test('processes share one node, which survives any of them, and ends after the last', async () => {
    const folder = await scratch.folder();
    const nodes = () => processesWith(`--data-dir=${folder}`);
    const first = await connect(folder);
    const [second, third] = await Promise.all([connect(folder), connect(folder)]);
    await remember(first.client, 'a');
    const before = nodes();
    expect(before).toHaveLength(1);

    process.kill(first.pid, 'SIGKILL');
    await remember(second.client, 'b');
    expect([await names(third.client), nodes()]).toEqual([['a', 'b'], before]);

    // Both remaining processes start a node at once.
    process.kill(before[0]!, 'SIGKILL');
    await Promise.all([remember(second.client, 'c'), remember(third.client, 'd')]);
    expect(await names(second.client)).toEqual(['a', 'b', 'c', 'd']);

    await second.client.official.close();
    process.kill(third.pid, 'SIGKILL');
    await until('the end of the node', () => nodes().length === 0);
    expect(existsSync(path.join(folder, 'dev-node.json'))).toBe(false);
  });

  test('ignores the address of a crashed node whose port has another owner', async () => {
    const folder = await scratch.folder();
    const other = createServer((socket) => socket.on('error', () => {}).end('other'));
    await once(other.listen(0, '127.0.0.1').unref(), 'listening');
    const { port } = other.address() as AddressInfo;
    const address = { url: `http://127.0.0.1:${port}`, port, id: 'crashed' };
    writeFileSync(path.join(folder, 'dev-node.json'), JSON.stringify(address));
    const { client } = await connect(folder);
    expect(await names(client)).toEqual([]);
    other.close();
    await client.official.close();
    await until('the end of the node', () => processesWith(folder).length === 0);
  });

  test('uses a running dev node', async () => {
    const folder = await scratch.folder();
    const { url } = await started(PROGRAM, ['dev', '--port=0', '--data-dir', folder]);
    await remember((await connect(folder)).client, 'a');
    expect(await names(await McpClient.connect(url, {}))).toEqual(['a']);
  });

  test('reports why its node cannot start', async () => {
    const file = path.join(await scratch.folder(), 'file');
    writeFileSync(file, '');
    const { code, err } = await agentstate(['mcp', '--data-dir', path.join(file, 'data')]);
    expect([code, err]).toEqual([1, expect.stringContaining(file)]);
  });
});

describe('protect', () => {
  /** Runs the command that `protect` has printed. */
  async function serve(advice: string) {
    const command = /^ {2}(.*) agentstate serve$/m.exec(advice)![1];
    const env = { HTTP_HOST: '127.0.0.1', HTTP_PORT: '0', ADMIN_PORT: '0', DATA_DIR: await scratch.folder() };
    return (await started('sh', ['-c', `export ${command}; exec "$0" serve --readable`, PROGRAM], env)).url;
  }

  test('writes a private key once, and prints tokens for the default namespaces', async () => {
    const file = path.join(await scratch.folder(), "it's new", 'key');
    const first = await agentstate(['protect', '--key-file', file]);
    const second = await agentstate(['protect', '--key-file', file, '--ns', 'own', '--admin']);
    expect(statSync(file).mode & 0o777).toBe(0o600);
    expect(first.err + first.out).not.toContain(readFileSync(file, 'utf8').trim());

    const url = await serve(first.err);
    const [plain, admin] = [first, second].map(({ out }) => ({ authorization: `Bearer ${out.trim()}` }));
    for (const ns of [
      'agent://demo',
      'mcp',
      'langgraph',
      'langgraph-store',
      'openai-agents',
      'claude-agent-sdk',
      'ai-sdk',
      'a2a',
      'google-adk',
      'google-adk-memory',
      'pydantic-ai',
    ])
      expect(await put(url, ns, plain)).toBe(200);
    expect([await put(url), await put(url, 'own', plain), await put(url, 'own', admin)]).toEqual([
      401, 403, 200,
    ]);
    const status = async (headers = {}) => (await fetch(`${url}/admin/cluster`, { headers })).status;
    expect([await status(plain), await status(admin)]).toEqual([403, 200]);
  });

  test('keeps a file that is not a key', async () => {
    const file = path.join(await scratch.folder(), 'notes');
    writeFileSync(file, 'notes');
    const { code, out, err } = await agentstate(['protect', '--key-file', file]);
    expect([code, out, readFileSync(file, 'utf8')]).toEqual([1, '', 'notes']);
    expect(err).toContain('is not a readable key');
  });

  test('--tls writes a certificate that a client can trust', async () => {
    const folder = await scratch.folder();
    const { out, err } = await agentstate(['protect', '--tls', '--key-file', path.join(folder, 'key')]);
    expect(statSync(path.join(folder, 'agentstate-tls.key')).mode & 0o777).toBe(0o600);
    const environment = {
      AGENTSTATE_ENDPOINT: await serve(err),
      AGENTSTATE_TOKEN: out.trim(),
      NODE_EXTRA_CA_CERTS: path.join(folder, 'agentstate-tls.crt'),
    };
    expect(environment.AGENTSTATE_ENDPOINT).toMatch(/^https:/);
    expect(await agentstate(['put', 'agent://demo', 'a', '1'], { environment })).toMatchObject({ code: 0 });
  });
});
