import { memberId } from '#contracts';
import type { Lane } from '#replication';
import { SimClock } from '#testkit';

import { LinkProxy } from '../testing/link-proxy';
import { TestNode, until } from '../testing/test-node';
import { FRAME_HEADER_BYTES, FrameType, writeDetachedHead } from './frame';
import type { TransportOptions } from './options';

// Goal: both ends detect a silently dead link, and never close a live one.
// Method: a relay that stalls, and clocks that only the test advances.

const INTERVAL_MS = 1_000;
const PATIENT = { silenceTimeoutMs: 600_000 };

let nodes: TestNode[] = [];
let proxy: LinkProxy;

async function startPair(
  one: Partial<TransportOptions>,
  two: Partial<TransportOptions>,
): Promise<[TestNode, TestNode]> {
  const pair: [TestNode, TestNode] = [await TestNode.start(1, one), await TestNode.start(2, two)];
  nodes = pair;
  proxy = await LinkProxy.open(pair[1].transport.address);
  pair[0].transport.setPeers([pair[1].peer(proxy.port)]);
  await until('connected', () => pair[0].transport.connected(memberId(2)));
  return pair;
}

/** Node 1 dials node 2 and does not redial within the test after it has lost its links. */
async function startRestartable(): Promise<{ one: TestNode; two: TestNode }> {
  const away = { ...PATIENT, backoffMinMs: 600_000, backoffMaxMs: 600_000 };
  const [one, two] = await startPair({ limits: away }, { limits: PATIENT });
  return { one, two };
}

afterEach(async () => {
  await proxy.close();
  await Promise.all(nodes.map((node) => node.transport.close()));
});

describe('liveness', () => {
  test('pings measure the round trip and keep an idle link open', async () => {
    const clock = new SimClock();
    const [one, two] = await startPair({ clock }, { limits: PATIENT });
    for (let pongs = 1; pongs <= 20; pongs++) {
      await until('the pong is back', () => one.roundTripsSeconds.length === pongs);
      clock.advance(INTERVAL_MS);
    }
    expect(one.roundTripsSeconds.length).toBeGreaterThanOrEqual(20);
    expect(one.roundTripsSeconds.every((seconds) => seconds >= 0 && seconds <= 2)).toBe(true);
    expect([one.faults, two.faults]).toEqual([[], []]);
    expect(one.peerEvents).toEqual([{ member: 2, connected: true }]);
  });

  test('the dialer closes a silent link, and an open request ends with an unknown outcome', async () => {
    const clock = new SimClock();
    const [one, two] = await startPair(
      { clock, limits: { pingIntervalMs: INTERVAL_MS, silenceTimeoutMs: 4 * INTERVAL_MS } },
      { limits: PATIENT },
    );
    two.respond = () => new Promise(() => undefined);
    await until('the first pong is back', () => one.roundTripsSeconds.length > 0);
    const request = one.transport.request(memberId(2), 1, Buffer.alloc(9), { timeoutMs: 1_000_000 });
    const outcome = request.catch((error: { code: string }) => error.code);
    await new Promise((resolve) => setImmediate(resolve));
    proxy.freeze();
    // One tick that still counts the last pong and three silent ones do not reach the limit.
    for (let tick = 0; tick < 4; tick++) clock.advance(INTERVAL_MS);
    expect(one.transport.connected(memberId(2))).toBe(true);
    clock.advance(INTERVAL_MS);
    expect(one.transport.connected(memberId(2))).toBe(false);
    expect(one.faults).toContain('silent');
    expect(await outcome).toBe('timeout');
    proxy.thaw();
    await until('the link is back', () => {
      clock.advance(100);
      return one.transport.connected(memberId(2));
    });
  });

  test('the acceptor closes the connections of a silent peer', async () => {
    const clock = new SimClock();
    const [, two] = await startPair({ limits: PATIENT }, { clock });
    proxy.freeze();
    await until('both connections are closed', () => {
      clock.advance(INTERVAL_MS);
      return two.faults.length === 2;
    });
    expect(two.faults).toEqual(['silent', 'silent']);
  });

  test('a link stays open while its pings wait behind a large frame', async () => {
    const clock = new SimClock();
    const received = { one: 0, two: 0 };
    const counting = (node: keyof typeof received): Partial<TransportOptions> => ({
      clock,
      observer: { onBytes: (direction, bytes) => void (received[node] += direction === 'in' ? bytes : 0) },
    });
    const [one] = await startPair(counting('one'), counting('two'));
    await until('both lanes', () => one.transport.hasBulkRoom(memberId(2)));
    const echo = (lane: Lane) => one.transport.request(memberId(2), 1, Buffer.of(1), { timeoutMs: 1, lane });
    await Promise.all([echo('messages'), echo('bulk')]);
    proxy.holdDialer();
    clock.advance(INTERVAL_MS);
    const head = Buffer.alloc(FRAME_HEADER_BYTES);
    writeDetachedHead(head, 0, { type: FrameType.message, kind: 1, correlation: 0 }, [Buffer.alloc(99)], 99);
    for (const bytes of [head, ...Array.from({ length: 8 }, () => Buffer.of(0))]) {
      const before = { ...received };
      proxy.inject(bytes);
      await until('the next bytes', () => received.two === before.two + 2 * bytes.length);
      clock.advance(INTERVAL_MS);
      await until('two pongs', () => received.one === before.one + 2 * FRAME_HEADER_BYTES);
    }
    expect(one.transport.connected(memberId(2))).toBe(true);
  });

  test('a restarted peer replaces its old connection before that one times out', async () => {
    const { one: first, two } = await startRestartable();
    proxy.freeze();
    const again = await TestNode.start(1);
    nodes.push(again);
    again.transport.setPeers([two.peer()]);
    await until('it is connected', () => again.transport.connected(memberId(2)));
    proxy.thaw();
    await until('the old connections end', () => first.peerEvents.some(({ connected }) => !connected));
    expect(again.transport.send(memberId(2), 1, [Buffer.from('from the new one')])).toBe(true);
    await until('it arrives', () => two.received.length === 1);
  });

  test('a process that was suspended does not close its links', async () => {
    const clock = new SimClock();
    const [one] = await startPair({ clock }, { limits: PATIENT });
    await until('the first pong is back', () => one.roundTripsSeconds.length > 0);
    // A tick that runs an hour late counts as one interval.
    clock.jump(3_600_000);
    expect(one.faults).toEqual([]);
    expect(one.transport.connected(memberId(2))).toBe(true);
  });

  test('the dialer retries after a peer accepts the connection but never responds', async () => {
    const clock = new SimClock();
    const [one] = await startPair({ clock }, { limits: PATIENT });
    proxy.freeze();
    proxy.cut();
    proxy.restore();
    await until('the link is lost', () => !one.transport.connected(memberId(2)));
    await until('the handshake times out', () => {
      clock.advance(500);
      return one.refusals('timeout') > 0;
    });
    proxy.thaw();
    await until('the link is back', () => {
      clock.advance(100);
      return one.transport.connected(memberId(2));
    });
  });

  test('retries wait a random time below a ceiling that doubles', async () => {
    const ceilings: number[] = [];
    const clock = new SimClock();
    const limits = { backoffMinMs: 10, backoffMaxMs: 160 };
    const random = { below: (bound: number): number => (ceilings.push(bound), bound - 1) };
    const [one] = await startPair({ clock, limits, random }, { limits: PATIENT });
    await proxy.close();
    await until('enough retries', () => {
      clock.advance(10);
      return ceilings.length >= 16;
    });
    expect(one.transport.connected(memberId(2))).toBe(false);
    // Both links use the same backoff, so each ceiling appears twice.
    const distinct = [...new Set(ceilings)];
    expect(distinct).toEqual([10, 20, 40, 80, 160]);
    proxy = await LinkProxy.open({ host: '127.0.0.1', port: 1 });
  });
});
