import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:net';
import * as tls from 'node:tls';
import { type IssuedCertificate, TestAuthority, describeTls } from '#testkit';
import type { RunningServer } from '../src/bootstrap';
import { SERVER_LIMITS } from '../src/config/server-limits';
import { send, startTestServer } from './test-server';

// Goal: HTTPS works with valid files, errors for invalid files are specific, client certificates are enforced, and
// changed files are reloaded without closing connections.
// Method: a real server with certificates created by openssl for this run.

describeTls('TLS for clients', () => {
  let ours: TestAuthority;
  let theirs: TestAuthority;
  let good: IssuedCertificate;
  let folder: string;

  beforeAll(() => {
    ours = new TestAuthority('ours');
    theirs = new TestAuthority('theirs');
    good = ours.issue('IP:127.0.0.1,DNS:localhost');
  });
  afterAll(() => {
    ours.remove();
    theirs.remove();
  });
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'agentstate-tls-'));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  const file = (name: string): string => join(folder, name);

  function place(certificate: IssuedCertificate): void {
    copyFileSync(certificate.certPath, file('cert.pem'));
    copyFileSync(certificate.keyPath, file('key.pem'));
    copyFileSync(certificate.caPath, file('ca.pem'));
  }

  async function start(environment: NodeJS.ProcessEnv = {}): Promise<RunningServer> {
    const files = { TLS_CERT_PATH: file('cert.pem'), TLS_KEY_PATH: file('key.pem') };
    return (await startTestServer({ ...files, ...environment })).server;
  }

  const get = (port: number, path: string, options: tls.ConnectionOptions = {}) =>
    send(port, 'GET', path, { tls: { ca: good.ca, ...options } });

  const asClient = ({ cert, key }: IssuedCertificate): tls.ConnectionOptions => ({ cert, key });

  it('serves both ports with a certificate that only its authority verifies', async () => {
    place(good);
    const server = await start();
    for (const port of [server.httpPort, server.adminPort]) {
      expect(await get(port, '/health')).toMatchObject({ status: 200, text: 'ok' });
      await expect(get(port, '/health', { ca: theirs.issue('IP:127.0.0.1').ca })).rejects.toThrow(
        /signature|unable to/,
      );
    }
    const metrics = await get(server.adminPort, '/metrics');
    expect(metrics.text).toMatch(/^tls_certificate_not_after_seconds\{use="clients"\} 1\d{9}$/m);
  });

  it('supports only TLS 1.2 and newer', async () => {
    place(good);
    const { httpPort } = await start();
    const requestWith = (version: tls.SecureVersion) =>
      get(httpPort, '/health', { minVersion: version, maxVersion: version, ciphers: 'DEFAULT@SECLEVEL=0' });
    expect((await requestWith('TLSv1.2')).status).toBe(200);
    expect((await requestWith('TLSv1.3')).status).toBe(200);
    await expect(requestWith('TLSv1.1')).rejects.toThrow(/version|protocol/i);
  });

  it('requires a client certificate, except for probes on the admin port', async () => {
    place(good);
    const { httpPort, adminPort } = await start({ TLS_CLIENT_CA_PATH: file('ca.pem') });
    const client = ours.issue('DNS:client');
    const stranger = theirs.issue('DNS:client');
    expect((await get(httpPort, '/health', asClient(client))).status).toBe(200);
    await expect(get(httpPort, '/health')).rejects.toThrow(/certificate required|hang up|ECONNRESET/);
    await expect(get(httpPort, '/health', asClient(stranger))).rejects.toThrow(
      /unknown ca|hang up|ECONNRESET/,
    );
    expect((await get(adminPort, '/health')).status).toBe(200);
    expect((await get(adminPort, '/ready')).status).toBe(200);
    for (const path of ['/metrics', '/admin/cluster']) {
      expect(await get(adminPort, path)).toMatchObject({
        status: 403,
        text: expect.stringContaining('certificate') as string,
      });
      expect((await get(adminPort, path, asClient(stranger))).status).toBe(403);
    }
    expect((await get(adminPort, '/metrics', asClient(client))).status).toBe(200);
  });

  it('closes a connection whose handshake does not complete', async () => {
    jest.replaceProperty(SERVER_LIMITS, 'handshakeTimeoutMs', 300 as never);
    try {
      place(good);
      const server = await start();
      const silent = connect(server.httpPort, '127.0.0.1');
      silent.on('error', () => undefined);
      // The start of a TLS record that never completes.
      silent.write(Buffer.from([0x16, 3, 1]));
      await new Promise((resolve) => silent.resume().once('close', resolve));
    } finally {
      jest.restoreAllMocks();
    }
  });

  it('closes and counts connections without TLS, and can stop during a handshake', async () => {
    place(good);
    const server = await start();
    const socket = connect(server.httpPort, '127.0.0.1');
    const closed = new Promise<string>((resolve) => {
      let text = '';
      socket.on('data', (chunk: Buffer) => (text += chunk.toString('latin1')));
      socket.on('close', () => resolve(text));
    });
    socket.on('error', () => undefined);
    socket.write('GET /health HTTP/1.1\r\nhost: localhost\r\n\r\n');
    expect(await closed).not.toContain('HTTP/1.1');
    const metrics = await get(server.adminPort, '/metrics');
    expect(metrics.text).toMatch(/^http_connections_refused_total\{reason="tls"\} 1$/m);
    const silent = connect(server.httpPort, '127.0.0.1');
    silent.on('error', () => undefined);
    await new Promise((resolve) => silent.once('connect', resolve));
    const ended = new Promise((resolve) => silent.once('close', resolve));
    await server.stop();
    await ended;
  });

  it.each([
    [
      'a missing certificate',
      (): void => rmSync(file('cert.pem')),
      /^TLS_CERT_PATH=\S+cert\.pem cannot be read \(ENOENT\)\.$/,
    ],
    [
      'a missing key',
      (): void => rmSync(file('key.pem')),
      /^TLS_KEY_PATH=\S+key\.pem cannot be read \(ENOENT\)\.$/,
    ],
    [
      'a file that is not a certificate',
      (): void => writeFileSync(file('cert.pem'), 'x'),
      /^TLS_CERT_PATH=\S+cert\.pem contains no PEM certificate\.$/,
    ],
    [
      'a truncated certificate',
      (): void =>
        writeFileSync(file('cert.pem'), '-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n'),
      /^TLS_CERT_PATH=\S+cert\.pem contains an invalid certificate \(.+\)\.$/,
    ],
    [
      'a file that is not a key',
      (): void => writeFileSync(file('key.pem'), 'x'),
      /^TLS_KEY_PATH=\S+key\.pem contains no PEM private key .+\.$/,
    ],
    [
      'the key of another certificate',
      (): void => copyFileSync(ours.issue('IP:127.0.0.1').keyPath, file('key.pem')),
      /^TLS_KEY_PATH=\S+key\.pem does not match the certificate of TLS_CERT_PATH=\S+cert\.pem\.$/,
    ],
    [
      'a file that is not an authority',
      (): void => writeFileSync(file('ca.pem'), ''),
      /^TLS_CLIENT_CA_PATH=\S+ca\.pem contains no PEM certificate/,
    ],
  ])('does not start with %s', async (_, spoil, line) => {
    place(good);
    spoil();
    await expect(start({ TLS_CLIENT_CA_PATH: file('ca.pem') })).rejects.toThrow(line);
  });

  it('reloads changed files and keeps existing connections', async () => {
    place(good);
    const { httpPort } = await start();
    const old = tls.connect({ host: '127.0.0.1', port: httpPort, ca: good.ca });
    await new Promise<void>((resolve) => old.once('secureConnect', resolve));
    const serial = async (): Promise<string> => {
      const socket = tls.connect({ host: '127.0.0.1', port: httpPort, rejectUnauthorized: false });
      await new Promise<void>((resolve, reject) =>
        socket.once('secureConnect', resolve).once('error', reject),
      );
      const { serialNumber } = socket.getPeerCertificate();
      socket.destroy();
      return serialNumber;
    };
    const before = await serial();
    expect(before).toBe(old.getPeerCertificate().serialNumber);
    place(ours.issue('IP:127.0.0.1'));
    while ((await serial()) === before) await new Promise((resolve) => setTimeout(resolve, 50));
    const responded = new Promise<string>((resolve) =>
      old.once('data', (chunk: Buffer) => resolve(chunk.toString())),
    );
    old.write('GET /health HTTP/1.1\r\nhost: localhost\r\n\r\n');
    expect(await responded).toMatch(/^HTTP\/1\.1 200 /);
    old.destroy();
  }, 30_000);
});
