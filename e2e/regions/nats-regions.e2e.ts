import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { NatsBus } from '#nats';
import { NatsServer } from '../../tools/launcher/nats-server';
import { until } from '../../tools/launcher/until';
import { NATS_SECRETS, startNatsRegions } from '../launcher/services/nats-regions';

const SILENT = { info: () => undefined, warn: () => undefined };
const CLUSTER = { clusterId: 'c', secret: 'of the nodes', onForged: () => undefined };
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

/**
 * Goal: messages published for a region cannot be received in another one with the shipped server configurations.
 * Method: real servers connected by gateways, with a node's connection in each region.
 */
describe('NATS servers joined by gateways', () => {
  test('deliver unpinned messages everywhere and pinned ones only within their region', async () => {
    const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-nats-'));
    const servers = await startNatsRegions(folder);
    const buses = [...servers].map(([region, server]) =>
      NatsBus.open({
        urls: [server.url],
        name: region,
        ...CLUSTER,
        credentials: { kind: 'user', user: `agentstate-${region}`, password: NATS_SECRETS.NATS_PASSWORD },
        logger: SILENT,
      }),
    );
    try {
      const [us, eu] = buses as [NatsBus, NatsBus];
      await until('connections in all regions', () => {
        return buses.every((bus) => bus.carries('default') && bus.carries('in+x'));
      });
      const received: string[] = [];
      const listen = (bus: NatsBus, receiver: string, placement: string, key: string): void => {
        bus.subscribe({ placement, key }, (message) =>
          received.push(`${receiver} ${Buffer.from(message).toString()}`),
        );
      };
      listen(us, 'us', 'default', 'k');
      // A node would not subscribe to this subject; the server denies it.
      listen(us, 'us', 'in+eu-west-1', 'k');
      listen(us, 'us', '*', 'k');
      await until('the denied subscription', () => !us.carries('in+eu-west-1'));
      const pinned = { placement: 'in+eu-west-1', key: 'k' };
      // Subscriptions take time to pass the gateways, so both are published again until the first message arrives.
      await until('a message through the gateway', () => {
        expect(eu.publish(pinned, bytes('pinned'))).toBe(true);
        expect(eu.publish({ placement: 'default', key: 'k' }, bytes('everywhere'))).toBe(true);
        return received.length > 2;
      });
      expect([...new Set(received)]).toEqual(['us everywhere']);
    } finally {
      await Promise.all(buses.map((bus) => bus.close()));
      for (const server of servers.values()) server.kill();
      await rm(folder, { recursive: true, force: true });
    }
  });

  test('a server without subscription limits receives no pinned messages', async () => {
    const server = await NatsServer.start();
    const bus = NatsBus.open({
      urls: [server.url],
      name: 'open',
      ...CLUSTER,
      credentials: { kind: 'none' },
      logger: SILENT,
    });
    let changes = 0;
    bus.onChange(() => changes++);
    try {
      // One change for the connection, and one after the permissions were tested.
      await until('the permissions of the connection to be tested', () => changes > 1);
      expect(bus.carries('default')).toBe(true);
      expect(bus.carries('in+eu-west-1')).toBe(false);
      expect(bus.publish({ placement: 'in+eu-west-1', key: 'k' }, bytes('pinned'))).toBe(false);
    } finally {
      await bus.close();
      server.kill();
    }
  });
});
