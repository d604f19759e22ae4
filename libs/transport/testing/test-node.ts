import { NO_MEMBER, memberId, type NodeName } from '#contracts';
import type { PeerAddress } from '#replication';

import type { DropReason, FaultReason, RefusalReason, TransportOptions } from '../src/options';
import { openTransport, type Transport } from '../src/transport';

export const CLUSTER = 'cluster-under-test';
export const SECRET = 'a secret of the cluster under test';

/** Returns an incarnation that encodes a small number. */
export const incarnationOf = (number: number): string => number.toString(16).padStart(32, '0');

/** A transport over loopback that records received messages and observer events. */
export class TestNode {
  readonly received: { from: number; kind: number; body: Buffer }[] = [];
  readonly refused: { reason: RefusalReason; by: 'us' | 'peer' }[] = [];
  readonly faults: FaultReason[] = [];
  readonly drops: DropReason[] = [];
  readonly logs: string[] = [];
  readonly peerEvents: { member: number; connected: boolean }[] = [];
  readonly roundTripsSeconds: number[] = [];
  lateResponses = 0;
  /** Handles requests; echoes the body by default. */
  respond: (from: number, kind: number, body: Buffer) => Promise<Uint8Array> = (_from, _kind, body) =>
    Promise.resolve(body);
  /** Runs for each message before it is recorded; may throw. */
  beforeMessage: (kind: number) => void = () => undefined;
  transport!: Transport;

  private constructor(readonly member: number) {}

  /** Member 0 is a joining node, without a cluster id. */
  static async start(member: number, options: Partial<TransportOptions> = {}): Promise<TestNode> {
    const node = new TestNode(member);
    node.transport = await openTransport({
      listen: { host: '127.0.0.1', port: 0 },
      identity: {
        clusterId: member === NO_MEMBER ? undefined : CLUSTER,
        memberId: memberId(member),
        incarnation: incarnationOf(1_000 + member),
        name: `node-${member}` as NodeName,
        region: 'local',
      },
      credentials: { secret: SECRET },
      admit: () => ({ ok: true }),
      observer: {
        onRefused: (reason, by) => node.refused.push({ reason, by }),
        onFault: (reason) => node.faults.push(reason),
        onDropped: (_member, _lane, reason) => node.drops.push(reason),
        onLateResponse: () => node.lateResponses++,
        onRoundTrip: (_member, seconds) => node.roundTripsSeconds.push(seconds),
      },
      logger: {
        info: (message, fields) => node.logs.push(`${message} ${JSON.stringify(fields)}`),
        warn: (message, fields) => node.logs.push(`${message} ${JSON.stringify(fields)}`),
      },
      ...options,
    });
    node.transport.setHandlers({
      onMessage: (from, kind, body) => {
        node.beforeMessage(kind);
        node.received.push({ from, kind, body: Buffer.from(body) });
      },
      onRequest: (from, kind, body) => node.respond(from, kind, Buffer.from(body)),
      onPeer: (peer, connected) => node.peerEvents.push({ member: peer, connected }),
    });
    return node;
  }

  /** The address of this node for its peers; `port` replaces its own, for example with that of a proxy. */
  peer(port = this.transport.address.port): PeerAddress {
    return {
      member: memberId(this.member),
      name: `node-${this.member}` as NodeName,
      region: 'local',
      host: '127.0.0.1',
      port,
    };
  }

  refusals(reason: RefusalReason, by: 'us' | 'peer' = 'us'): number {
    return this.refused.filter((refusal) => refusal.reason === reason && refusal.by === by).length;
  }
}

/** Starts nodes and connects all of them with each other. */
export async function startCluster(
  size: number,
  options: Partial<TransportOptions> = {},
): Promise<TestNode[]> {
  const nodes: TestNode[] = [];
  for (let member = 1; member <= size; member++) nodes.push(await TestNode.start(member, options));
  for (const node of nodes) node.transport.setPeers(nodes.map((other) => other.peer()));
  await until('all nodes are connected', () =>
    nodes.every((node) =>
      nodes.every((other) => other === node || node.transport.connected(memberId(other.member))),
    ),
  );
  return nodes;
}

/** Below the limit of the test runner, so that the failure names the condition. */
const DEADLINE_MS = 4_500;

/** Waits until a condition holds; throws with its description after {@link DEADLINE_MS}. */
export async function until(description: string, condition: () => boolean): Promise<void> {
  const startMs = performance.now();
  while (!condition()) {
    if (performance.now() - startMs > DEADLINE_MS) throw new Error(`timed out waiting until: ${description}`);
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
}
