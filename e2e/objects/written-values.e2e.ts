import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import { Client, ConfigurationError, MergeConflictError } from '#client';
import { Scratch } from '../../tools/launcher/scratch';
import { agentstate } from '../launcher/agentstate';
import { McpClient } from '../launcher/mcp-clients';

// Goal: a value is stored and returned as the user wrote it, by every program that carries it.
// Method: a real node, the SDK, and real commands behind real pipes.

const PROGRAM = path.join(__dirname, '../../bin/agentstate');
const ID = 1187340923451236419n;
const BODY = `{"id":${ID},"ratio":1.0,"text":"Müller"}`;

const scratch = new Scratch();
let url: string;
let folder: string;
let client: Client;
beforeAll(async () => {
  folder = await scratch.folder();
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
  client = new Client(url);
});
afterAll(() => scratch.clear());

const run = (...args: string[]) =>
  agentstate(args, { environment: { AGENTSTATE_ENDPOINT: url, HOME: folder } });
const stored = async (ns: string, id: string) => (await fetch(`${url}/v1/${ns}/objects/${id}`)).text();

/** Starts a command whose input stays open. */
function piped(program: string, args: readonly string[]) {
  let child!: ReturnType<typeof execFile>;
  const done = new Promise<string>((resolve) => {
    const options = { env: { ...process.env, AGENTSTATE_ENDPOINT: url }, maxBuffer: 2 ** 24 };
    child = execFile(program, args, options, (_error, out, err) => resolve(out + err));
  });
  return { input: child.stdin!, output: child.stdout!, done };
}

describe('the TypeScript SDK', () => {
  test('writes, finds and watches integers beyond 2^53 as bigint', async () => {
    const objects = client.namespace<{ id: bigint; text: string }>('sdk');
    await objects.put({ id: 'neighbour', body: { id: ID - 1n, text: 'hello' } });
    await objects.put({ id: 'wanted', body: { id: ID, text: 'hello' } });
    const wanted = { id: 'wanted', body: { id: ID } };
    const where = { '$.id': ID };
    expect(await objects.query({ where: { '$.id': { gte: ID } } }).all()).toMatchObject([wanted]);

    // Both watches are open at once, and their conditions have the same nearest double.
    const watches = [ID, ID - 1n].map((id) =>
      objects.watch({ where: { '$.id': id }, initial: true })[Symbol.asyncIterator](),
    );
    const next = () => Promise.all(watches.map(async (watch) => (await watch.next()).value as unknown));
    expect(await next()).toMatchObject([wanted, { id: 'neighbour' }]);
    for (const id of ['wanted', 'neighbour']) await objects.patch(id, { body: { text: 'changed' } });
    expect(await next()).toMatchObject([wanted, { id: 'neighbour' }]);
    for (const watch of watches) await watch.return?.();

    expect(await objects.deleteMatching({ where })).toMatchObject({ deleted: 1 });
    expect(await objects.erase({ where })).toMatchObject({ objects: 1 });
    expect(await objects.list().all()).toMatchObject([{ id: 'neighbour' }]);
  });

  test('searches by them', async () => {
    for (const id of [ID, ID - 1n]) await client.put('search', { body: { id, text: 'hello' } });
    const hits = await client.search('search', { text: 'hello', filter: { where: { '$.id': ID } } });
    expect(hits).toMatchObject([{ object: { body: { id: ID } } }]);
  });

  test('keeps them in JSON streams, diffs, conflicts and merges', async () => {
    const stream = client.stream('origin', 'ids');
    await stream.create({ contentType: 'application/json' });
    await stream.append({ id: ID });
    const messages: unknown[] = [];
    for await (const message of stream.read({ live: false })) messages.push(message);
    expect(messages).toEqual([{ id: ID }]);

    await client.put('origin', { id: 'a', body: ID });
    await client.fork('origin', 'fork');
    await client.put('origin', { id: 'a', body: ID + 1n });
    await client.put('fork', { id: 'a', body: ID + 2n });
    expect(await client.diff('origin', { with: 'fork' }).all()).toMatchObject([{ after: { body: ID + 2n } }]);
    const error = await client.merge('origin', 'fork').catch((failure: unknown) => failure);
    expect(error instanceof MergeConflictError && error.conflicts).toMatchObject([
      { base: { body: ID }, ours: { body: ID + 1n }, theirs: { body: ID + 2n } },
    ]);
    await client.merge('origin', 'fork', { onConflict: 'theirs' });
    expect((await client.get('origin', 'a')).body).toBe(ID + 2n);
  });

  test('names NaN and Infinity instead of sending null', async () => {
    await expect(client.put('sdk', { body: { score: NaN } })).rejects.toThrow('NaN');
    await expect(client.patch('sdk', 'a', { body: [Infinity] })).rejects.toThrow('Infinity');
    await expect(client.deleteMatching('sdk', { where: { '$.a': NaN } })).rejects.toThrow(ConfigurationError);
  });
});

describe('the command line', () => {
  test('waits for a pipe that is larger than its buffer, and arrives in pieces', async () => {
    const body = `["${'ü'.repeat(300_000)}",${BODY}]`;
    const { input, done } = piped(PROGRAM, ['put', 'cli', 'piped']);
    const bytes = Buffer.from(body);
    // Each write completes only when the command has read it, and ends inside a character.
    for (let at = 0; at < bytes.length; at += 100_001)
      await new Promise((resolve) => input.write(bytes.subarray(at, at + 100_001), resolve));
    input.end();
    expect(await done).toContain(`"body":${body},`);
  });

  test('reads a file from PowerShell, and prints its numbers as written', async () => {
    await writeFile(path.join(folder, 'body.json'), Buffer.from(`\ufeff${BODY}\r\n`, 'utf16le'));
    expect((await run('put', 'cli', 'file', '--file=~/body.json')).out).toContain(`"body":${BODY},`);
    await run('patch', 'cli', 'file', '{"body":{"ratio":1.50}}');
    const [history, query, watch] = await Promise.all([
      run('history', 'cli', 'file', '--output', 'table'),
      run('query', 'cli', '--where', `$.id=${ID}`, '--output', 'table'),
      run('watch', 'cli', '--prefix', 'file', '--initial', '--limit', '1'),
    ]);
    expect(history.out).toMatch(/changed\n {2}~ body.ratio: 1.0 -> 1.50\nversion/);
    for (const { out } of [query, watch]) expect(out).toContain(BODY.replace('1.0', '1.50'));
  });

  if (process.platform === 'linux')
    test('refuses an argument in Windows-1252', async () => {
      const { done } = piped('sh', ['-c', `"$0" put cli latin "$(printf '"M\\374ller"')"`, PROGRAM]);
      expect(await done).toContain('argument 4 is not valid UTF-8');
    });

  test('imports a memory file that was saved on Windows', async () => {
    const file = path.join(folder, 'memory.jsonl');
    const line = '{"type":"entity","name":"Zoë","entityType":"person","observations":[]}';
    await writeFile(file, Buffer.from(`\ufeff${line}\r\n`, 'utf16le'));
    expect((await run('mcp', '--ns', 'graph', '--import', file)).out).toContain('new entities: 1');
    await writeFile(file, `${line}\n{"name":}`);
    expect((await run('mcp', '--ns', 'graph', '--import', file)).err).toContain('line 2, column 9');
  });
});

describe('MCP', () => {
  const call = (id: number, name: string, args: string) =>
    `{"jsonrpc":"2.0","id":${id},"method":"tools/call","params":{"name":"${name}","arguments":${args}}}`;
  const CALLS = [
    call(1, 'put', `{"id":"a","body":${BODY},"ttl_seconds":600.0}`),
    call(2, 'query', `{"where":{"$.id":${ID}}}`),
  ];
  const expectExact = async (ns: string, responses: string) => {
    expect(await stored(ns, 'a')).toContain(`"body":${BODY},`);
    // Once as structured content, and once inside the text.
    expect(responses).toContain(BODY);
    expect(responses).toContain(JSON.stringify(BODY).slice(1, -1));
  };

  test('keeps numbers over HTTP', async () => {
    const headers = { 'content-type': 'application/json', accept: 'application/json, text/event-stream' };
    let responses = '';
    for (const body of CALLS)
      responses += await (await fetch(`${url}/mcp?ns=http`, { method: 'POST', headers, body })).text();
    await expectExact('http', responses);
  });

  test('keeps numbers over stdio', async () => {
    const { input, output, done } = piped(PROGRAM, ['mcp', '--ns', 'stdio']);
    const params = {
      protocolVersion: '2025-06-18',
      capabilities: {},
      clientInfo: { name: 't', version: '1' },
    };
    input.write(`${JSON.stringify({ jsonrpc: '2.0', id: 0, method: 'initialize', params })}\n`);
    input.write(CALLS.map((line) => `${line}\r\n`).join(''));
    output.on('data', (chunk: string) => chunk.includes('"id":2}') && input.end());
    await expectExact('stdio', await done);
  });

  test('declares a type for every parameter of every tool, at every depth', async () => {
    interface Schema {
      readonly type?: unknown;
      readonly properties?: Record<string, Schema>;
      readonly additionalProperties?: Schema | boolean;
      readonly items?: Schema;
    }
    const untyped = (
      name: string,
      { type, properties, additionalProperties: more, items }: Schema,
    ): string[] => [
      ...(type === undefined ? [name] : []),
      ...Object.entries(properties ?? {}).flatMap(([key, schema]) => untyped(`${name}.${key}`, schema)),
      ...(typeof more === 'object' ? untyped(`${name}.*`, more) : []),
      ...(type === 'array' ? untyped(`${name}[]`, items ?? {}) : []),
    ];
    const { tools } = await (await McpClient.connect(url, { ns: 'types' })).official.listTools();
    expect(tools.map(({ name }) => name)).toEqual(expect.arrayContaining(['put', 'create_entities']));
    expect(tools.flatMap(({ name, inputSchema }) => untyped(name, inputSchema as Schema))).toEqual([]);
  });
});
