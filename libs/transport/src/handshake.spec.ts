import { connect, type Socket } from 'node:net';

import { memberId, type NodeName } from '#contracts';
import { SimClock } from '#testkit';

import { LinkProxy } from '../testing/link-proxy';
import { CLUSTER, SECRET, TestNode, incarnationOf, until } from '../testing/test-node';
import { FrameType, PREAMBLE, encodeFrame } from './frame';
import { encodeHello } from './hello';
import type { PeerHello, RefusalReason, TransportOptions } from './options';

// Goal: the handshake admits only authenticated members, and every refusal is counted under its reason.
// Method: one correct node, peers that are each wrong in one respect, and raw sockets.

let nodes: TestNode[] = [];
let sockets: Socket[] = [];
let proxies: LinkProxy[] = [];

afterEach(async () => {
  for (const socket of sockets) socket.destroy();
  await Promise.all(nodes.map((node) => node.transport.close()));
  await Promise.all(proxies.map((proxy) => proxy.close()));
  nodes = [];
  sockets = [];
  proxies = [];
});

async function start(member: number, options: Partial<TransportOptions> = {}): Promise<TestNode> {
  const node = await TestNode.start(member, { limits: { backoffMinMs: 1, backoffMaxMs: 5 }, ...options });
  nodes.push(node);
  return node;
}

const identity = (overrides: Partial<TransportOptions['identity']>): TransportOptions['identity'] => ({
  clusterId: CLUSTER,
  memberId: memberId(2),
  incarnation: incarnationOf(2_000),
  name: 'node-2' as NodeName,
  region: 'local',
  ...overrides,
});

/** Node 2 dials node 1. Node 1 refuses with `reason`, node 2 reports that reason, and no link opens. */
async function expectRefusal(reason: RefusalReason, one: TestNode, two: TestNode): Promise<void> {
  two.transport.setPeers([one.peer()]);
  await until(`node 1 refuses: ${reason}`, () => one.refusals(reason) >= 2);
  await until('node 2 reports the refusal', () => two.refusals(reason, 'peer') >= 2);
  expect(two.transport.connected(memberId(1))).toBe(false);
  expect(one.refused.every((refusal) => refusal.reason === reason)).toBe(true);
  expect(one.received).toEqual([]);
}

/** Opens a plain TCP connection to a node and records the bytes that the node sends. */
async function dialRaw(
  node: TestNode,
  localAddress?: string,
): Promise<{ socket: Socket; received: () => Buffer; closed: () => boolean }> {
  const socket = connect({ port: node.transport.address.port, host: '127.0.0.1', localAddress });
  sockets.push(socket);
  const chunks: Buffer[] = [];
  let closed = false;
  socket.on('data', (chunk: Buffer) => chunks.push(chunk));
  socket.on('error', () => undefined);
  socket.on('close', () => (closed = true));
  await new Promise<void>((resolve) => socket.once('connect', resolve));
  return { socket, received: () => Buffer.concat(chunks), closed: () => closed };
}

describe('handshake between transports', () => {
  test('a peer with another secret is refused', async () => {
    await expectRefusal('secret', await start(1), await start(2, { credentials: { secret: `${SECRET}!` } }));
  });

  test('a peer of another cluster is refused', async () => {
    await expectRefusal(
      'wrong_cluster',
      await start(1),
      await start(2, { identity: identity({ clusterId: 'other' }) }),
    );
  });

  test('incompatible older and newer versions are refused, and the log names both ranges', async () => {
    const one = await start(1, { protocolVersions: { min: 2, max: 3 } });
    await expectRefusal('version', one, await start(2));
    expect(one.logs.join()).toContain('speaks protocol versions 2 to 3, the peer 1 to 1');
    const newer = await start(3, { protocolVersions: { min: 4, max: 6 } });
    one.refused.length = 0;
    await expectRefusal('version', one, newer);
    expect(newer.logs.join()).toContain('versions 2 to 3, the peer 4 to 6');
  });

  test('a newer version that still supports this one is accepted', async () => {
    const one = await start(1);
    const two = await start(2, { protocolVersions: { min: 1, max: 2 } });
    two.transport.setPeers([one.peer()]);
    await until('connected', () => two.transport.connected(memberId(1)));
  });

  test('another incarnation of a known member and an unknown member are refused', async () => {
    const incarnations = new Map<number, string>();
    const admit = (hello: PeerHello): ReturnType<TransportOptions['admit']> => {
      if (hello.memberId > 2) return { ok: false, reason: 'unknown_member' };
      const first = incarnations.get(hello.memberId) ?? hello.incarnation;
      incarnations.set(hello.memberId, first);
      return first === hello.incarnation ? { ok: true } : { ok: false, reason: 'stale_incarnation' };
    };
    const one = await start(1, { admit });
    const two = await start(2);
    two.transport.setPeers([one.peer()]);
    await until('connected', () => two.transport.connected(memberId(1)));
    await two.transport.close();

    await expectRefusal('stale_incarnation', one, await start(2, { identity: identity({}) }));
    await nodes.pop()?.transport.close();
    one.refused.length = 0;
    await expectRefusal('unknown_member', one, await start(3));
  });

  test('the dialer also checks admission and the member id of the peer', async () => {
    const one = await start(1);
    const two = await start(2, { admit: () => ({ ok: false, reason: 'stale_incarnation' }) });
    two.transport.setPeers([one.peer()]);
    await until('node 2 refuses', () => two.refusals('stale_incarnation') >= 2);
    const three = await start(3);
    three.transport.setPeers([{ ...one.peer(), member: memberId(7) }]);
    await until('node 3 refuses', () => three.refusals('unknown_member') >= 2);
    expect(two.transport.connected(memberId(1)) || three.transport.connected(memberId(7))).toBe(false);
  });

  test('a node that dials itself under another id refuses the connection', async () => {
    const one = await start(1);
    one.transport.setPeers([{ ...one.peer(), member: memberId(2) }]);
    await until('it refuses itself', () => one.refusals('self') > 0);
    expect(one.transport.connected(memberId(2))).toBe(false);
  });

  test('a node does not dial its own entry in the set of peers', async () => {
    const one = await start(1);
    one.transport.setPeers([one.peer()]);
    expect(one.transport.connected(memberId(1))).toBe(false);
  });

  test('links of peers that are no longer admitted are closed', async () => {
    let open = true;
    const one = await start(1, {
      admit: () => (open ? { ok: true } : { ok: false, reason: 'unknown_member' }),
    });
    const two = await start(2);
    two.transport.setPeers([one.peer()]);
    await until('connected', () => two.transport.connected(memberId(1)));
    open = false;
    one.transport.setPeers([]);
    await until('disconnected', () => two.refusals('unknown_member', 'peer') > 0);
  });

  test('a bit flipped by a relay closes the link', async () => {
    const one = await start(1);
    const two = await start(2, { limits: { backoffMinMs: 60_000, backoffMaxMs: 60_000 } });
    const proxy = await LinkProxy.open(one.transport.address);
    proxies.push(proxy);
    two.transport.setPeers([one.peer(proxy.port)]);
    await until('connected', () => two.transport.connected(memberId(1)));
    proxy.corruptNext();
    two.transport.send(memberId(1), 1, [Buffer.alloc(1_000)]);
    await until('node 1 reports a fault', () => one.faults.length > 0);
    expect(one.faults).toEqual(['crc']);
    expect(one.received).toEqual([]);
    await until('the link is gone', () => !two.transport.connected(memberId(1)));
  });
});

describe('strangers', () => {
  test('another protocol is refused after its first bytes', async () => {
    const one = await start(1);
    const { socket, closed } = await dialRaw(one);
    socket.write('GET / HTTP/1.1\r\nHost: x\r\n\r\n');
    await until('it is closed', closed);
    expect(one.refused).toEqual([{ reason: 'bad_magic', by: 'us' }]);
  });

  test('garbage, oversized frames, wrong checksums and frames out of order are refused', async () => {
    const hello = encodeFrame(
      { type: FrameType.hello, kind: 0, correlation: 0 },
      encodeHello({ ...identity({}), lane: 'messages' }, { min: 1, max: 1 }, new Uint8Array(32)),
    );
    const corrupt = Buffer.from(hello);
    corrupt[30] = (corrupt[30] as number) ^ 0x10;
    const message = encodeFrame({ type: FrameType.message, kind: 1, correlation: 0 }, Buffer.from('early'));
    const ping = encodeFrame({ type: FrameType.ping, kind: 0, correlation: 1 }, Buffer.alloc(0));
    const proof = encodeFrame({ type: FrameType.proof, kind: 0, correlation: 0 }, Buffer.alloc(32));
    const shortHello = encodeFrame(
      { type: FrameType.hello, kind: 0, correlation: 0 },
      Buffer.from([0, 1, 0, 1, 9]),
    );
    const cases: [RefusalReason, Buffer[]][] = [
      ['malformed', [Buffer.alloc(40)]],
      ['frame_too_large', [Buffer.alloc(40, 0xff)]],
      ['frame_too_large', [Buffer.from([0, 0, 0x20, 0])]],
      ['crc', [corrupt]],
      ['malformed', [message]],
      ['malformed', [hello, message]],
      ['malformed', [hello, ping]],
      ['malformed', [hello, hello]],
      ['malformed', [proof]],
      ['malformed', [shortHello]],
      ['secret', [hello, proof]],
    ];
    for (const [reason, frames] of cases) {
      const one = await start(1);
      const { socket, closed } = await dialRaw(one);
      socket.write(Buffer.concat([PREAMBLE, ...frames]));
      await until(`it is closed: ${reason}`, closed);
      expect(one.refused).toEqual([{ reason, by: 'us' }]);
      expect([one.received, one.faults]).toEqual([[], []]);
    }
  });

  test('a node sends nothing before it has received a HELLO, and no proof before it has received one', async () => {
    const one = await start(1);
    const { socket, received } = await dialRaw(one);
    socket.write(PREAMBLE);
    const hello = encodeHello({ ...identity({}), lane: 'messages' }, { min: 1, max: 1 }, new Uint8Array(32));
    await new Promise((resolve) => setImmediate(resolve));
    expect(received()).toHaveLength(0);
    socket.write(encodeFrame({ type: FrameType.hello, kind: 0, correlation: 0 }, hello));
    await until('its HELLO arrives', () => received().length > PREAMBLE.length);
    // The node has sent exactly one frame, its HELLO.
    expect(received().readUInt32BE(PREAMBLE.length)).toBe(received().length - PREAMBLE.length - 4);
  });

  test('an unauthenticated peer may send at most 4 KiB', async () => {
    const one = await start(1);
    const { socket, closed } = await dialRaw(one);
    const half = Buffer.alloc(4_090);
    half.writeUInt32BE(4_090, 0);
    socket.write(Buffer.concat([PREAMBLE, half]));
    await until('it is closed', closed);
    expect(one.refused).toEqual([{ reason: 'frame_too_large', by: 'us' }]);
  });

  test('a silent or slow stranger is dropped after the handshake timeout', async () => {
    const clock = new SimClock();
    const one = await start(1, { clock });
    const silent = await dialRaw(one);
    const slow = await dialRaw(one);
    slow.socket.write(PREAMBLE.subarray(0, 3));
    await until('both are refused', () => {
      clock.advance(1_000);
      return one.refusals('timeout') === 2;
    });
    await until('both are closed', () => {
      clock.advance(1_000);
      return silent.closed() && slow.closed();
    });
    expect(clock.nextDueMs()).toBeUndefined();
  });

  test('the oldest stranger is dropped above the limit, and peers can still connect', async () => {
    const clock = new SimClock();
    const one = await start(1, { clock, limits: { unauthenticatedConnections: 2 } });
    const strangers = [await dialRaw(one), await dialRaw(one), await dialRaw(one)];
    await until('the oldest is closed', () => strangers[0]!.closed());
    expect(strangers.map(({ closed }) => closed())).toEqual([true, false, false]);
    const two = await start(2);
    two.transport.setPeers([one.peer()]);
    await until('a peer gets through', () => two.transport.connected(memberId(1)));
  });

  // Other systems have only one loopback address.
  const onLinux = process.platform === 'linux' ? test : test.skip;
  onLinux(
    'only on Linux: an address with many connections does not evict those of other addresses',
    async () => {
      const clock = new SimClock();
      const one = await start(1, { clock, limits: { unauthenticatedConnections: 3 } });
      const lone = await dialRaw(one, '127.0.0.2');
      const many: { closed: () => boolean }[] = [];
      for (let count = 0; count < 6; count++) many.push(await dialRaw(one, '127.0.0.3'));
      await until('the others are evicted', () => many.filter(({ closed }) => closed()).length === 4);
      expect(lone.closed()).toBe(false);
    },
  );

  test('an authenticated peer that sends an invalid or unexpected frame is disconnected and counted', async () => {
    const injected: [Buffer, string][] = [
      [Buffer.alloc(64, 0xff), 'frame_too_large'],
      [Buffer.alloc(64), 'malformed'],
      [
        encodeFrame({ type: FrameType.response, kind: 0, correlation: 1 }, Buffer.alloc(3)),
        'unexpected_frame',
      ],
      [encodeFrame({ type: 77, kind: 0, correlation: 1 }, Buffer.alloc(3)), 'unexpected_frame'],
    ];
    for (const [bytes, fault] of injected) {
      const one = await start(1);
      const two = await start(2);
      const proxy = await LinkProxy.open(one.transport.address);
      proxies.push(proxy);
      two.transport.setPeers([one.peer(proxy.port)]);
      await until('connected', () => two.transport.connected(memberId(1)));
      proxy.inject(bytes);
      await until(`node 1 reports ${fault}`, () => one.faults.some((reason) => reason === fault));
      expect(one.received).toEqual([]);
    }
  });
});
