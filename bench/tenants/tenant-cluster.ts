import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { until } from '../../tools/launcher/until';
import { residentMib } from '../../tools/launcher/usage';
import { agentstateNodes } from '../cluster/agentstate-nodes';
import { type ThreeNodes, urlsOf } from '../cluster/three-nodes';
import { RawConnection, requestBytes } from '../raw-connection';
import { storeObjects } from '../store-objects';
import type { LoadRequest } from '../workload';

export const MEMORY_MIB = 512;
/** The settings of a node in a container with that memory. */
export const SMALL_NODE = {
  MEMORY_LIMIT_BYTES: `${MEMORY_MIB}MiB`,
  NODE_OPTIONS: `--max-old-space-size=${MEMORY_MIB / 2}`,
};
const PREFIXES = ['t/free/', 't/team/', 't/enterprise/'];
const QUOTA_OBJECTS = 10;
const SETTINGS = { quota: { objects: QUOTA_OBJECTS, bytes: 1_000_000 }, indexes: ['$.status'] };
/** Sorts last, so that a new leader finds it last. */
const FULL_TENANT = 't/team/zzz';
const BODY = JSON.stringify({ body: { status: 'open', text: 'x'.repeat(270) } });
/** A prime, so that consecutive puts reach all tenants, and no neighbours. */
const STRIDE = 7_919;
const CHECKED_TENANTS = 20;
const PATIENCE_MS = 600_000;

const nameOf = (tenant: number): string => `${PREFIXES[tenant % PREFIXES.length]}${tenant}`;
const putInto = (ns: string, id = 0): LoadRequest => ({
  method: 'PUT',
  path: `/v1/${encodeURIComponent(ns)}/objects/o-${id}`,
  body: BODY,
});

/** Three nodes whose tenants get a quota and an index from their prefix. Each has one object, and one more is full. */
export class TenantCluster {
  private puts = 0;
  private endedPeakMib = 0;

  private constructor(
    readonly tenants: number,
    private readonly system: ThreeNodes,
  ) {}

  static async start(folder: string, tenants: number): Promise<TenantCluster> {
    return new TenantCluster(tenants, await agentstateNodes(folder, { ...SMALL_NODE, RAFT_GROUPS: '3' }));
  }

  get urls(): readonly string[] {
    return urlsOf(this.system);
  }

  /** Resolves once a sample of the tenants, with the newest ones, uses its index. */
  async fill(): Promise<void> {
    for (const prefix of PREFIXES) {
      const path = `/admin/namespaces/${encodeURIComponent(`${prefix}*`)}`;
      await this.send({ method: 'PUT', path, body: JSON.stringify(SETTINGS) });
    }
    for (let id = 0; id < QUOTA_OBJECTS; id++) await this.send(putInto(FULL_TENANT, id));
    // More concurrent puts share each sync and each message between the nodes.
    let created = 0;
    const fills = this.system.nodes.map(({ port }, at, { length }) =>
      storeObjects(port, Math.floor((this.tenants + at) / length), () => putInto(nameOf(created++))),
    );
    await Promise.all(fills);
    for (let tenant = this.tenants - 1; tenant >= 0; tenant -= Math.ceil(this.tenants / CHECKED_TENANTS))
      await until(`the index of ${nameOf(tenant)}`, () => this.usesIndex(nameOf(tenant)), PATIENCE_MS);
  }

  /** Sends single puts to changing tenants, through each node in turn. Returns their latencies in milliseconds. */
  async put(count: number): Promise<readonly number[]> {
    let fail: (error: Error) => void = () => undefined;
    const connections = await Promise.all(
      this.system.nodes.map(({ port }) => RawConnection.open(port, (error) => fail(error))),
    );
    const latencies: number[] = [];
    while (latencies.length < count) {
      const request = requestBytes(putInto(nameOf((this.puts++ * STRIDE) % this.tenants)));
      const startMs = performance.now();
      const status = await new Promise<number>((resolve, reject) => {
        fail = reject;
        connections[this.puts % connections.length]!.send(request, resolve);
      });
      if (status !== 200) throw new Error(`a put got ${status}`);
      latencies.push(performance.now() - startMs);
    }
    for (const connection of connections) connection.close();
    return latencies;
  }

  async scrape(): Promise<string> {
    const texts = urlsOf(this.system).map(async (url) => (await fetch(`${url}/metrics`)).text());
    return (await Promise.all(texts)).join('');
  }

  async untilFullestIsReported(): Promise<void> {
    const line = `namespace_quota_used{ns="${FULL_TENANT}",resource="objects"} ${QUOTA_OBJECTS}`;
    const isReported = async (): Promise<boolean> =>
      (await this.scrape()).includes(line) || delay(1_000, false);
    await until('the full tenant in the metrics', isReported, PATIENCE_MS);
  }

  async stop(): Promise<void> {
    this.endedPeakMib = this.peakMib();
    await Promise.all(this.system.nodes.map((node) => node.stop()));
  }

  /** Resolves once all nodes are ready, and each has accepted a put. */
  async restart(): Promise<void> {
    await Promise.all(this.system.nodes.map((_, at) => this.system.restart(at)));
    await this.put(this.system.nodes.length);
  }

  kill(): Promise<void> {
    return this.system.kill();
  }

  /** The CPU time of all threads of all nodes. The 10 ms steps of `/proc/<id>/stat` are too coarse for an idle node. */
  cpuMs(): number {
    let nanoseconds = 0;
    for (const { processId } of this.system.nodes)
      for (const thread of readdirSync(`/proc/${processId}/task`))
        nanoseconds += parseInt(readFileSync(`/proc/${processId}/task/${thread}/schedstat`, 'utf8'));
    return nanoseconds / 1e6;
  }

  /** The resident memory of the largest node. */
  memoryMib(): number {
    return Math.max(...this.system.nodes.map((node) => residentMib(node)));
  }

  peakMib(): number {
    return Math.max(this.endedPeakMib, ...this.system.nodes.map((node) => residentMib(node, 'VmHWM')));
  }

  private async usesIndex(ns: string): Promise<boolean> {
    const body = JSON.stringify({ ns, where: { '$.status': 'closed' } });
    const plan = await this.send({ method: 'POST', path: '/admin/explain-query', body });
    return (JSON.parse(plan) as { index: string }).index === 'field $.status';
  }

  private async send({ method, path, body }: LoadRequest): Promise<string> {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(`${urlsOf(this.system)[0]}${path}`, { method, headers, body: body ?? null });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path} got ${response.status}: ${text}`);
    return text;
  }
}
