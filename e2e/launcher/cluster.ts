import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { freePorts } from '../../tools/launcher/free-ports';
import { until } from '../../tools/launcher/until';
import { ClusterNode } from './cluster-node';
import type { AnnouncedVersions } from '../../tools/launcher/hello-rewriter';
import { LinkRelay } from '../../tools/launcher/link-relay';

export interface ClusterOptions {
  readonly nodes: number;
  /** The region of each node, in order. Without it, all nodes are in the same region. */
  readonly regions?: readonly string[];
  /** Environment variables for every node; override the defaults. */
  readonly environment?: Readonly<Record<string, string>>;
  /** Additional environment variables for the nodes of a region. */
  readonly environmentOf?: (region: string) => Readonly<Record<string, string>>;
  /** Returns a custom data folder for a node. */
  readonly dataDir?: (name: string) => string | undefined;
  /** Whether the test starts the nodes itself. */
  readonly isStartedByTest?: boolean;
  /** Connects the nodes without relays. Their links can't be cut, and don't wait for this process when it is busy. */
  readonly hasDirectLinks?: boolean;
}

/** A node needs several milliseconds to write its metrics, so a search for the leader without pauses would take a core. */
const SEARCH_PAUSE_MS = 100;

/**
 * Real processes that form a cluster on the loopback interface. Each node reaches the others through its own relays, so
 * that any link can be cut in either direction.
 */
export class Cluster {
  readonly nodes: ClusterNode[] = [];
  /** Key `a>b`: the relay that node a uses to reach node b. */
  private readonly relays = new Map<string, LinkRelay>();
  private readonly cleanups: (() => void)[] = [];
  private readonly secret = randomBytes(24).toString('base64');
  private nextSearchMs = 0;

  private constructor(
    readonly folder: string,
    private readonly options: ClusterOptions,
  ) {}

  /** Runs `test` on a new cluster and always cleans up. A failure includes the nodes' logs. */
  static async with(options: ClusterOptions, test: (cluster: Cluster) => Promise<void>): Promise<void> {
    const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-cluster-'));
    const cluster = new Cluster(folder, options);
    try {
      await cluster.begin();
      await test(cluster);
    } catch (error) {
      if (error instanceof Error) {
        error.message += `\n${cluster.nodes.map((node) => node.tail).join('\n')}`;
        error.stack = `${error.message}\n${error.stack ?? ''}`;
      }
      throw error;
    } finally {
      for (const cleanUp of cluster.cleanups) cleanUp();
      await Promise.all(cluster.nodes.map((node) => node.kill()));
      await Promise.all([...cluster.relays.values()].map((relay) => relay.close()));
      await rm(folder, { recursive: true, force: true });
    }
  }

  /** Registers a function that runs when the cluster ends, also after a failure. */
  atEnd(cleanUp: () => void): void {
    this.cleanups.push(cleanUp);
  }

  node(name: string): ClusterNode {
    const found = this.nodes.find((node) => node.name === name);
    if (found === undefined) throw new Error(`no node ${name}`);
    return found;
  }

  /** The nodes whose processes are running. */
  get up(): readonly ClusterNode[] {
    return this.nodes.filter((node) => node.isUp);
  }

  others(node: ClusterNode): readonly ClusterNode[] {
    return this.nodes.filter((other) => other !== node);
  }

  /** Returns the leader of a group: the node with the newest term among those that report to lead it. */
  async leader(group = 1, among: () => readonly ClusterNode[] = () => this.up): Promise<ClusterNode> {
    return until('a leader', async () => {
      await delay(Math.max(0, this.nextSearchMs - performance.now()));
      const statuses = await Promise.all(
        among().map(async (node) => ({ node, status: await node.group(group) })),
      );
      this.nextSearchMs = performance.now() + SEARCH_PAUSE_MS;
      const leaders = statuses.filter(({ status }) => status?.isLeader);
      leaders.sort((left, right) => (right.status?.term ?? 0) - (left.status?.term ?? 0));
      return leaders[0]?.node;
    });
  }

  async followers(): Promise<readonly ClusterNode[]> {
    return this.others(await this.leader());
  }

  /** Cuts the requests that `from` sends to `to`; `to` can still send requests to `from`. */
  cut(from: ClusterNode, to: ClusterNode, how?: { readonly reset?: boolean }): void {
    this.relay(from, to).cut(how);
  }

  cutBoth(one: ClusterNode, other: ClusterNode, how?: { readonly reset?: boolean }): void {
    this.cut(one, other, how);
    this.cut(other, one, how);
  }

  isolate(node: ClusterNode, how?: { readonly reset?: boolean }): void {
    for (const other of this.others(node)) this.cutBoth(node, other, how);
  }

  slowDown(delayMs: number): void {
    for (const relay of this.relays.values()) relay.slowDown(delayMs);
  }

  heal(): void {
    for (const relay of this.relays.values()) relay.heal();
  }

  /** Makes a node appear to all others as a release that supports only these versions of the protocol. */
  announceVersions(node: ClusterNode, versions: AnnouncedVersions | undefined): void {
    for (const other of this.others(node)) {
      this.relay(node, other).announce('dialer', versions);
      this.relay(other, node).announce('target', versions);
    }
  }

  regionOf(node: ClusterNode): string {
    return this.options.regions?.[this.nodes.indexOf(node)] ?? 'local';
  }

  /** Calls `found` with the link when these bytes pass on any link from or to one of the nodes. */
  searchLinks(outside: readonly ClusterNode[], wanted: Buffer, found: (link: string) => void): void {
    for (const [link, relay] of this.relays) {
      if (outside.some(({ name }) => link.split('>').includes(name)))
        relay.searchFor(wanted, () => found(link));
    }
  }

  /** Resolves when every running node is ready. */
  async ready(): Promise<void> {
    await until('all nodes to be ready', async () => {
      const responses = await Promise.all(
        this.up.map((node) =>
          fetch(`${node.url}/ready`).then(
            (response) => response.status === 200,
            () => false,
          ),
        ),
      );
      return responses.every(Boolean);
    });
  }

  /** Resolves when every running node has applied everything that any of them has committed at the time of the call. */
  async converged(): Promise<void> {
    const statuses = await Promise.all(this.up.map((node) => node.group()));
    const commit = Math.max(...statuses.map((status) => status?.commit ?? 0));
    await Promise.all(this.up.map((node) => node.reaches(commit)));
  }

  /** Adds a node that will join through the others. The test starts it. */
  async addJoiningNode(name: string): Promise<ClusterNode> {
    const [http, admin, peer] = (await freePorts(3)) as [number, number, number];
    const join = this.nodes.map((node) => `127.0.0.1:${node.ports.peer}`).join();
    const node = new ClusterNode(
      name,
      await this.dataDir(name),
      { http, admin, peer },
      {
        ...this.environment(name, { http, admin, peer }),
        CLUSTER_JOIN: join,
      },
    );
    this.nodes.push(node);
    return node;
  }

  private async begin(): Promise<void> {
    const names = Array.from({ length: this.options.nodes }, (_, at) => `node-${at + 1}`);
    const ports = await freePorts(3 * names.length);
    const portsOf = (at: number) => {
      const [http = 0, admin = 0, peer = 0] = ports.slice(3 * at);
      return { http, admin, peer };
    };
    const regionOf = (at: number): string => this.options.regions?.[at] ?? 'local';
    for (const [at, name] of names.entries()) {
      const members = await Promise.all(
        names.map(async (other, otherAt) => {
          const { peer } = portsOf(otherAt);
          if (other === name || this.options.hasDirectLinks)
            return `${other}=127.0.0.1:${peer}@${regionOf(otherAt)}`;
          const relay = await LinkRelay.open(peer);
          this.relays.set(`${name}>${other}`, relay);
          return `${other}=127.0.0.1:${relay.port}@${regionOf(otherAt)}`;
        }),
      );
      this.nodes.push(
        new ClusterNode(name, await this.dataDir(name), portsOf(at), {
          ...this.environment(name, portsOf(at)),
          ...this.options.environmentOf?.(regionOf(at)),
          CLUSTER_NODES: members.join(),
        }),
      );
    }
    if (!this.options.isStartedByTest) await Promise.all(this.nodes.map((node) => node.start()));
  }

  private async dataDir(name: string): Promise<string> {
    const folder = this.options.dataDir?.(name) ?? path.join(this.folder, name);
    await mkdir(folder, { recursive: true });
    return folder;
  }

  private environment(
    name: string,
    { http, admin, peer }: ClusterNode['ports'],
  ): Readonly<Record<string, string>> {
    return {
      NODE_ID: name,
      HTTP_PORT: `${http}`,
      ADMIN_PORT: `${admin}`,
      PEER_HOST: '127.0.0.1',
      PEER_PORT: `${peer}`,
      CLUSTER_SECRET: this.secret,
      // Most tests need to know which node leads their namespace.
      RAFT_GROUPS: '1',
      BALANCER: 'leaders',
      ...this.options.environment,
    };
  }

  private relay(from: ClusterNode, to: ClusterNode): LinkRelay {
    const relay = this.relays.get(`${from.name}>${to.name}`);
    if (relay === undefined) throw new Error(`no relay from ${from.name} to ${to.name}`);
    return relay;
  }
}
