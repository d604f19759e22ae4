import { TestAuthority, describeTls } from '#testkit';
import { createServer } from 'node:https';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { agentstate } from '../launcher/agentstate';

/** Goal: the command line fails at the first untrusted handshake, and the setting that it names helps. */
async function untrustedCertificate(): Promise<void> {
  const authority = new TestAuthority('private');
  const { cert, key, caPath } = authority.issue('IP:127.0.0.1');
  const server = createServer({ cert, key }, (_, response) =>
    response.end('{"id":"a","body":7,"commit_seq":1}'),
  );
  let connections = 0;
  server.on('connection', () => connections++);
  try {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const get = [
      'get',
      'demo',
      'a',
      '--endpoint',
      `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    ];
    const { code, err } = await agentstate(get);
    expect({ code, connections }).toEqual({ code: 1, connections: 1 });
    expect(err).toContain('NODE_EXTRA_CA_CERTS');
    expect(await agentstate(get, { environment: { NODE_EXTRA_CA_CERTS: caPath } })).toMatchObject({
      code: 0,
    });
  } finally {
    server.close();
    authority.remove();
  }
}

describeTls('an untrusted certificate', () => test('names the setting that trusts it', untrustedCertificate));
