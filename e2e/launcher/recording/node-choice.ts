import type { ClusterNode } from '../cluster-node';
import { random } from '../random';

/** A client avoids a node after a response that took longer than this. */
const SLOW_MS = 1_000;
const AVOID_MS = 6_000;
const MOVE_CHANCE = 0.02;

/**
 * Selects the node for a client's next request. Clients are spread over the nodes and stay on one of them, so that a
 * hanging node does not block all clients. After a failure, the client switches to another node.
 */
export class NodeChoice {
  private readonly avoidedUntilMs = new Map<ClusterNode, number>();
  private failed: ClusterNode | undefined;

  constructor(
    private readonly nodes: () => readonly ClusterNode[],
    private current: ClusterNode | undefined,
  ) {}

  /** Sends a request to a node and records the result; `isServed` checks the response. */
  async send<Result>(
    request: (node: ClusterNode) => Promise<Result>,
    isServed: (result: Result) => boolean,
  ): Promise<Result> {
    const node = this.next();
    const sentAtMs = performance.now();
    const result = await request(node);
    // After a timeout the client avoids the node for a while, like a load balancer.
    if (performance.now() - sentAtMs > SLOW_MS) this.avoidedUntilMs.set(node, performance.now() + AVOID_MS);
    this.current = isServed(result) ? node : undefined;
    this.failed = isServed(result) ? undefined : node;
    return result;
  }

  private next(): ClusterNode {
    const nodes = this.nodes();
    const available = nodes.filter(
      (node) => node !== this.failed && (this.avoidedUntilMs.get(node) ?? 0) < performance.now(),
    );
    const isGood = this.current !== undefined && available.includes(this.current);
    if (isGood && random() >= MOVE_CHANCE) return this.current as ClusterNode;
    return pick(available.length > 0 ? available : nodes);
  }
}

export function pick<Item>(items: readonly Item[]): Item {
  const item = items[Math.floor(random() * items.length)];
  if (item === undefined) throw new Error('cannot pick from an empty list');
  return item;
}
