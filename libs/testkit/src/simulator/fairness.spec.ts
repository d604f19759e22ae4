/**
 * Goal: under a flood, a light caller's wait is bounded in turns. Method: real nodes in the simulator. The measure is the number
 * of the flood's commands that are committed before a later request, so no clock is involved.
 */
import type { ClientCommand } from '#contracts';
import { DEFAULT_GROUP } from '#replication';
import { QuietCluster } from './quiet-cluster';
import type { SimHost } from './sim-host';

const FLOOD = 300;

/** Checks take few bytes, of which simulated logs allow only a few thousand to be uncommitted. */
const batch = (ns: string, length: number): ClientCommand => ({
  kind: 'write',
  ns,
  operations: Array.from({ length }, (_, at) => ({ op: 'check', id: `${at}`, ifNoneMatch: true })),
});

const send = (host: SimHost, subject: string, command: ClientCommand) =>
  host.node!.engine.write(command, { timeoutMs: 10_000, subject });

test.each([
  ['leader', 'leader'],
  ['follower', 'follower'],
  ['leader', 'follower'],
])('a flood at a %s delays no other namespace, subject or renewal at a %s', async (loudRole, lightRole) => {
  const cluster = new QuietCluster(1);
  await cluster.until(
    'three voters',
    () => cluster.leader !== undefined && cluster.status(cluster.leader)?.configuration.voters.length === 3,
  );
  const hostOf = (role: string) => cluster.up.find((host) => cluster.status(host)?.role === role)!;
  const [loud, light] = [hostOf(loudRole), hostOf(lightRole)];
  const names = Array.from({ length: 50 }, (_, at) => `n${at}`);
  const [ns = '', other = ''] = names.filter((name) => loud.node!.directory.homeOf(name) === DEFAULT_GROUP);
  const lease = { kind: 'lease', ns, key: 'k', owner: 'o', ttlMs: 60_000 } as const;
  const acquired = await cluster.response(send(light, 'loud', { ...lease, action: 'acquire' }));
  const token = acquired.kind === 'done' ? acquired.commitSeq : NaN;

  let committed = 0;
  for (let at = 0; at < FLOOD; at++)
    send(loud, 'loud', batch(ns, 100)).then(
      () => committed++,
      () => undefined,
    );
  const turnOf = async (subject: string, command: ClientCommand) => {
    expect(await send(light, subject, command)).toMatchObject({ kind: 'done' });
    return committed;
  };
  const turns = Promise.all([
    turnOf('loud', batch(other, 1)),
    turnOf('light', batch(ns, 1)),
    turnOf('loud', { ...lease, action: 'renew', token }),
  ]);
  // The first window has room for ten of the flood's commands, and the second for twice as many.
  for (const turn of await cluster.response(turns)) expect(turn).toBeLessThanOrEqual(30);
  await cluster.until('progress of the flood', () => committed > FLOOD / 2);
});
