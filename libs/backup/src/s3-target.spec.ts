import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { S3Target, clientSettings, type S3Options } from './s3-target';

const BYTES = Buffer.from('content');
const xmlError = (code: string): string => `<Error><Code>${code}</Code></Error>`;

/**
 * Goal: the target copes with the ways in which services differ from AWS, and with their faults. Method: the real SDK
 * and a loopback server with prepared responses; e2e/restore/backup.e2e.ts uses a whole S3 server.
 */
describe('an S3 target', () => {
  const original = { ...process.env };
  let server: Server;
  let requests: IncomingMessage[];

  async function open(
    respond: (request: IncomingMessage, response: ServerResponse) => void,
    options?: S3Options,
  ) {
    requests = [];
    server = createServer((request, response) => {
      requests.push(request);
      request.resume().on('end', () => respond(request, response));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    Object.assign(process.env, {
      ...{ AWS_ENDPOINT_URL: endpoint, AWS_ENDPOINT_URL_S3: endpoint, AWS_EC2_METADATA_DISABLED: 'true' },
      ...{ AWS_ACCESS_KEY_ID: 'test', AWS_SECRET_ACCESS_KEY: 'test-secret' },
    });
    return new S3Target({ bucket: 'bucket', prefix: 'production/' }, options);
  }

  afterEach(() => {
    server.close().closeAllConnections();
    process.env = { ...original };
  });

  test.each([
    ['download of a', (target: S3Target) => target.get('a')],
    ['upload of a', (target: S3Target) => target.put('a', BYTES)],
    ['listing of objects', (target: S3Target) => target.list('')],
    ['deletion of a', (target: S3Target) => target.remove('a')],
  ])(
    'abandons the %s if its response stalls after the headers, and closes the connection',
    async (what, call) => {
      const stall = (_: unknown, response: ServerResponse) =>
        response.writeHead(200, { 'content-length': 100 }).write('<');
      const target = await open(stall, { timeoutMs: 500 });
      await expect(call(target)).rejects.toThrow(`the ${what} took longer than 0.5 s`);
      for (const { socket } of requests)
        if (!socket.destroyed) await new Promise((resolve) => socket.on('close', resolve));
    },
  );

  test('accepts 404 for the deletion of a missing key, but not of a missing bucket', async () => {
    const target = await open(({ url = '' }, response) =>
      response.writeHead(404).end(xmlError(url.includes('/gone') ? 'NoSuchKey' : 'NoSuchBucket')),
    );
    await target.remove('gone');
    await expect(target.remove('a')).rejects.toMatchObject({ name: 'NoSuchBucket' });
  });

  test('sends no optional checksums to a custom endpoint', async () => {
    const target = await open((_, response) => response.end(BYTES));
    await target.put('a', BYTES);
    expect(Buffer.from(await target.get('a'))).toEqual(BYTES);
    expect(requests.map(({ url }) => url?.split('?')[0])).toEqual([
      '/bucket/production/a',
      '/bucket/production/a',
    ]);
    const headers = requests.flatMap((request) => Object.keys(request.headers));
    expect(headers.filter((name) => /checksum|trailer/.test(name))).toEqual([]);
  });

  test('lists all pages', async () => {
    const target = await open(({ url = '' }, response) => {
      const [key, next] = url.includes('continuation-token=more')
        ? ['b', '']
        : ['a', '<NextContinuationToken>more</NextContinuationToken>'];
      response.end(
        `<ListBucketResult><Contents><Key>production/${key}</Key></Contents>${next}</ListBucketResult>`,
      );
    });
    expect(await target.list('')).toEqual(['a', 'b']);
  });

  test.each([
    ['the version of an upload', { 'x-amz-version-id': '7' }, ''],
    ['its settings', {}, '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'],
  ])('recognizes a versioned bucket by %s, and reports it once', async (_, headers, settings) => {
    let reports = 0;
    let reported = (): void => undefined;
    const report = new Promise<void>((resolve) => (reported = resolve));
    const onVersioned = (): void => void (reports++, reported());
    const target = await open(
      ({ method }, response) => response.writeHead(200, headers).end(method === 'GET' ? settings : ''),
      { onVersioned },
    );
    await target.put('a', BYTES);
    await report;
    await target.put('b', BYTES);
    expect(reports).toBe(1);
  });
});

test('the path style follows the endpoint unless it is chosen, and AWS keeps its checksums', () => {
  const custom = { AWS_ENDPOINT_URL: 'http://127.0.0.1:9000' };
  const settings = [
    clientSettings({}),
    clientSettings({}, true),
    clientSettings(custom),
    clientSettings(custom, false),
  ];
  expect(settings.map(({ forcePathStyle }) => forcePathStyle)).toEqual([false, true, true, false]);
  expect(clientSettings({})).not.toHaveProperty('requestChecksumCalculation');
});
