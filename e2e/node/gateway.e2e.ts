import { Client, NotFoundError, UnknownRouteError } from '#client';
import { installedChromium, launchChromium } from '../../tools/browser/chromium';
import { ConsolePage } from '../../tools/browser/console-page';
import { freePorts } from '../../tools/launcher/free-ports';
import { Scratch } from '../../tools/launcher/scratch';
import type { ServerOptions, ServerProcess } from '../../tools/launcher/server-process';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { McpClient } from '../launcher/mcp-clients';
import { NGINX, Nginx } from '../launcher/services/nginx';

// Goal: all clients work without configuration through a gateway that changes paths, compresses, and returns 502.
// Method: real nginx in front of a real node.

const IDS = ['a', 'a/history', 'b/../a', 'a//b', '.', '..', '~2F', '%2F', 'a\\b;c', 'ü ?#+'];

const scratch = new Scratch();
let options: ServerOptions;
let node: ServerProcess;
let nginx: Nginx;

if (NGINX === undefined) test.skip('left out: nginx is not installed (Debian: nginx-light)', () => undefined);
else {
  beforeAll(async () => {
    const [port] = await freePorts(1);
    options = { dataDir: await scratch.folder(), environment: { HTTP_PORT: `${port}` } };
    node = await scratch.start(options);
    nginx = await Nginx.start(await scratch.folder(), node.url);
  });
  afterAll(async () => {
    await nginx.stop();
    await scratch.clear();
  });
  describe('the SDK', sdkTests);
  describe('other clients', otherTests);
}

const clientAt = (prefix = ''): Client =>
  new Client(nginx.url + prefix, {
    token: null,
    retry: { maxDelayMs: 200, maxRetries: 600 },
    warn: () => undefined,
  });

function sdkTests(): void {
  test.each(['', '/redirecting'])('reaches objects, leases, streams and settings at "%s"', async (prefix) => {
    const [client, ns] = [clientAt(prefix), `agent://a/../b${prefix}`];
    for (const id of IDS) await client.put(ns, { id, body: id });
    const stored = await new Client(node.url, { token: null }).list(ns).all();
    expect(stored.map(({ id }) => id).sort()).toEqual([...IDS].sort());
    for (const id of IDS) {
      expect(await client.get(ns, id)).toMatchObject({ ns, id, body: id });
      expect(await client.history(ns, id).all()).toHaveLength(1);
      const lease = await client.lease(ns, id);
      expect(await client.leaseHolder(ns, id)).toMatchObject({ key: id, token: lease.token });
      await lease.release();
      const stream = await client.stream<string>(ns, id).create({ contentType: 'text/plain' });
      await stream.append(id);
      const fork = await stream.fork(`${id}/fork`);
      await fork.close();
      let text = '';
      for await (const chunk of fork) text += chunk;
      expect(text).toBe(id);
      await client.delete(ns, id);
      await expect(client.get(ns, id)).rejects.toThrow(NotFoundError);
    }
    await expect(client.stream(ns, 'no/stream').head()).rejects.toThrow(NotFoundError);
    const settings = await client.request('PUT', `/admin/namespaces/${encodeURIComponent(ns)}`, {
      body: { max_qps: 1_000 },
    });
    expect(settings.json).toMatchObject({ ns });
  });

  test('takes no unknown route for a missing object', async () => {
    const changed = await fetch(`${nginx.url}/v1/agent%3A%2F%2Fdemo/objects/a`);
    expect(await changed.json()).toMatchObject({ status: 404, code: 'unknown_route' });
    await expect(clientAt('/nowhere').get('demo', 'a')).rejects.toThrow(UnknownRouteError);
    await expect(clientAt('/wrong').get('agent://demo', 'a')).rejects.toThrow(UnknownRouteError);
  });

  test('continues writes, a watch and a live read while the node restarts', async () => {
    const [client, ns] = [clientAt(), 'agent://restart'];
    const stream = await client.stream<string>(ns, 'a/b').create({ contentType: 'text/plain' });
    await Promise.all([client.put(ns, { id: 'before' }), stream.append('before')]);
    const [watch, reader] = [client.watch(ns, { initial: true }), stream.read()];
    const [events, chunks] = [watch[Symbol.asyncIterator](), reader[Symbol.asyncIterator]()];
    expect((await events.next()).value).toMatchObject({ id: 'before' });
    expect((await chunks.next()).value).toBe('before');

    await node.kill();
    const next = Promise.all([events.next(), chunks.next()]);
    const writes = Promise.all([
      client.put(ns, { id: 'after' }, { ifNoneMatch: '*' }),
      stream.close('after'),
    ]);
    await until('a 502 for the shared request', async () => /\/calls \S+ 502/.test(await nginx.accessLog()));
    node = await scratch.start(options);
    await writes;
    expect(await next).toMatchObject([{ value: { id: 'after' } }, { value: 'after' }]);
    await Promise.all([events.return?.(), chunks.return?.()]);
  });
}

function otherTests(): void {
  test('weak ETags work in If-Match and If-None-Match', async () => {
    await clientAt().put('demo', { id: 'etag', body: 1 });
    const url = `${nginx.url}/v1/demo/objects/etag`;
    const etag = (await fetch(url)).headers.get('etag') ?? '';
    expect(etag).toMatch(/^W\//);
    const put = {
      method: 'PUT',
      body: '{}',
      headers: { 'content-type': 'application/json', 'if-match': etag },
    };
    expect([(await fetch(url, put)).status, (await fetch(url, put)).status]).toEqual([200, 412]);

    await (await clientAt().stream<string>('demo', 'etag').create({ contentType: 'text/plain' })).append('a');
    const page = `${nginx.url}/v1/demo/streams/etag?offset=-1`;
    const headers = { 'if-none-match': (await fetch(page)).headers.get('etag') ?? '' };
    expect(headers['if-none-match']).toMatch(/^W\//);
    expect((await fetch(page, { headers })).status).toBe(304);
  });

  test('the command line reaches objects and admin routes', async () => {
    const run = (...args: string[]) => agentstate([...args, '--endpoint', nginx.url]);
    expect(await run('put', 'agent://cli', '..', '7')).toMatchObject({ code: 0, err: '' });
    expect((await clientAt().get('agent://cli', '..')).body).toBe(7);
    const { code, out } = await run('namespaces', 'set', 'agent://cli', '--max-qps', '1000');
    expect([code, out]).toEqual([0, expect.stringContaining('agent://cli')]);
  });

  test.each(['stdio', 'http'] as const)('MCP over %s reaches objects', async (transport) => {
    const mcp = await McpClient.connect(nginx.url, { transport, ns: `agent://mcp/${transport}` });
    for (const id of ['a/b', '..']) {
      await mcp.call('put', { id, body: { id } });
      expect(JSON.stringify(await mcp.call('get', { id }))).toContain(JSON.stringify({ id }));
    }
  });

  async function consoleTest(): Promise<void> {
    await clientAt().put('agent://console', { id: 'a/b', body: { text: 'through nginx' } });
    const browser = await launchChromium();
    try {
      const ui = await ConsolePage.open(browser, nginx.url);
      await ui.go('objects?ns=agent://console');
      await ui.lists('a/b');
      await clientAt().put('agent://console', { id: 'live' });
      await ui.lists('a/b', 'live');
    } finally {
      await browser.close();
    }
  }
  if (installedChromium() === undefined)
    test.skip('left out: the console, because Chromium is not installed', consoleTest);
  else test('the console lists objects and follows their changes', consoleTest);
}
