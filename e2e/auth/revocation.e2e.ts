import { randomBytes, randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { createSigner } from 'fast-jwt';
import { Client, deriveToken } from '#client';
import { Scratch } from '../../tools/launcher/scratch';
import type { ServerProcess } from '../../tools/launcher/server-process';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import { outcomeOf, REVOKED_EVENT, sendAs } from '../launcher/token-requests';

// Goal: a token that loses its permission receives no further data, on any node. Method: open every kind of long
// request, withdraw the permission, and read the responses to their end.

const KEYS = { active: randomBytes(32), next: randomBytes(32) };
const ENVIRONMENT = { CAP_KEY_ACTIVE: KEYS.active.toString('base64') };
const OPS = ['PUT', 'GET', 'WATCH', 'LEASE'];

const mint = (claims: object, kid: keyof typeof KEYS = 'active'): string =>
  createSigner({ key: KEYS[kid], kid, expiresIn: '1h' })({ ...claims });
const ROOT = mint({ ns: ['*', 'admin://global'], ops: [...OPS, 'ADMIN'] });
const admin = ({ url }: { readonly url: string }, method: string, path: string, body?: object) =>
  new Client(url, { token: ROOT }).request(method, `/admin/${path}`, { body });

describe('on one node', () => {
  const scratch = new Scratch();
  let node: ServerProcess;
  let keyFile: string;
  beforeAll(async () => {
    keyFile = `${await scratch.folder()}/key`;
    await writeFile(keyFile, KEYS.next.toString('base64'));
    node = await scratch.start({
      dataDir: await scratch.folder(),
      environment: { ...ENVIRONMENT, CAP_KEY_NEXT_FILE: keyFile },
    });
  });
  afterAll(() => scratch.clear());

  test.each<[string, (id: string) => Promise<unknown>]>([
    ['its jti is revoked', (id) => admin(node, 'PUT', `revocations/jti/${id}`)],
    ['its subject is revoked', (id) => admin(node, 'PUT', `revocations/sub/user%2F${id}`)],
    [
      'its key is revoked for some seconds',
      () => admin(node, 'PUT', 'revocations/kid/next', { ttl_seconds: 3 }),
    ],
    ['its role shrinks', (id) => admin(node, 'PUT', `roles/${id}`, { grants: [{ ns: [id], ops: ['GET'] }] })],
    ['its role is deleted', (id) => admin(node, 'DELETE', `roles/${id}`)],
    ['its key is retired', () => writeFile(keyFile, '')],
  ])('all open requests of a token and its children end when %s', async (_, withdraw) => {
    const id = randomUUID();
    await admin(node, 'PUT', `roles/${id}`, { grants: [{ ns: [id], ops: OPS }] });
    const token = mint({ roles: [id], jti: id, sub: `user/${id}`, ns: 'kept', ops: OPS }, 'next');
    const stream = `/v1/${id}/streams/s`;
    await until(
      'earlier revocations to expire',
      async () => (await outcomeOf(token, node, `PUT ${stream}`)) === 'ok',
    );
    const claim = outcomeOf(token, node, `POST /v1/${id}/claim`, { owner: 'a', ttl: 60, wait_seconds: 240 });
    const poll = sendAs(token, node, `GET ${stream}?offset=-1&live=long-poll`);
    const watches = [
      await sendAs(token, node, `GET /v1/${id}/watch`),
      await sendAs(await deriveToken(token, { ops: ['WATCH'] }), node, `GET /v1/${id}/watch`),
      await sendAs(token, node, 'POST /v1/watch', { watches: ['kept', id].map((ns) => ({ name: ns, ns })) }),
    ];
    const others = [
      await sendAs(token, node, `GET ${stream}?offset=-1&live=sse`),
      await sendAs(token, node, `GET /v1/${id}/feed?offset=-1&live=sse`),
      await sendAs(token, node, `GET /mcp?ns=${id}`),
    ];
    expect(others.map(({ status }) => status)).toEqual([200, 200, 200]);
    const unaffected = sendAs(ROOT, node, `POST /v1/${id}/claim`, { owner: 'b', ttl: 60, wait_seconds: 240 });

    await withdraw(id);
    for (const watch of watches) expect(await watch.text()).toContain(REVOKED_EVENT);
    expect(await claim).toMatch(/^token_|_denied$/);
    for (const write of [`POST ${stream}`, `POST /v1/${id}/objects`])
      expect(await outcomeOf(ROOT, node, write, { body: 'secret' })).toBe('ok');
    for (const response of [await poll, ...others]) expect(await response.text()).not.toContain('secret');
    expect(await (await unaffected).text()).toContain('secret');
  });
});

test('a watch ends on every node, on a partitioned one when the partition heals', async () => {
  await Cluster.with({ nodes: 3, environment: { ...ENVIRONMENT, RAFT_GROUPS: '3' } }, async (cluster) => {
    const [first, second, isolated] = [
      cluster.node('node-1'),
      cluster.node('node-2'),
      cluster.node('node-3'),
    ];
    const [leaked, other] = [
      mint({ ns: 'a', ops: OPS, jti: 'leaked' }),
      mint({ ns: 'a', ops: OPS, jti: 'other' }),
    ];
    const watches = await Promise.all(cluster.nodes.map((node) => sendAs(leaked, node, 'GET /v1/a/watch')));
    const read = 'GET /v1/a/objects?consistency=stale';
    const revoke = (jti: string) =>
      until(
        'the revocation',
        async () => (await outcomeOf(ROOT, first, `PUT /admin/revocations/jti/${jti}`, {})) === 'ok',
      );

    cluster.isolate(isolated, { reset: true });
    await revoke('leaked');
    for (const watch of watches.slice(0, 2)) expect(await watch.text()).toContain(REVOKED_EVENT);
    expect(await outcomeOf(leaked, second, read)).toBe('token_revoked');
    // The documented limit.
    expect(await outcomeOf(leaked, isolated, read)).toBe('ok');

    cluster.heal();
    expect(await watches[2]?.text()).toContain(REVOKED_EVENT);
    expect(await outcomeOf(leaked, isolated, read)).toBe('token_revoked');
    expect(await outcomeOf(other, isolated, read)).toBe('ok');

    await isolated.kill();
    await revoke('other');
    await isolated.start();
    for (const token of [leaked, other]) expect(await outcomeOf(token, isolated, read)).toBe('token_revoked');
  });
});
