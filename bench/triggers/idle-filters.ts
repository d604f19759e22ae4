import { Client, type TriggerFilter } from '#client';
import type { Program } from '../../tools/launcher/program';
import { cpuMsOf } from '../../tools/launcher/usage';
import { type ThreeNodes, urlsOf } from '../cluster/three-nodes';
import { loadAll } from '../connection-load';
import { cell } from '../markdown-table';
import { requestBytes } from '../raw-connection';
import { CONNECTIONS, KEYS, requestBody } from '../workload';

const TURN_MS = 250;

/** No put of the workload matches. The four with `where` must read the body to find that out. */
const FILTERS: readonly TriggerFilter[] = [
  { prefix: 'tickets/' },
  { prefix: 'orders/' },
  { type: 'ticket' },
  { type: 'order' },
  { tags: { kind: 'mail' } },
  { type: 'task', tags: { priority: 'high' } },
  { where: { '$.status': 'open' } },
  { where: { '$.step': -1 } },
  { type: 'task', where: { '$.text': 'urgent' } },
  { prefix: 'object-', where: { '$.owner.name': 'Ada' } },
];

/** The puts into one namespace, and their cost. */
class Load {
  private puts = 0;
  private elapsedMs = 0;
  private cpuMs = 0;
  private readonly requests: readonly Buffer[];

  constructor(
    private readonly leader: Program,
    ns: string,
  ) {
    this.requests = Array.from({ length: KEYS }, (_, key) =>
      requestBytes({ method: 'PUT', path: `/v1/${ns}/objects/object-${key}`, body: requestBody(key) }),
    );
  }

  get perSecond(): number {
    return (this.puts * 1_000) / this.elapsedMs;
  }

  get cpuMicroseconds(): number {
    return (this.cpuMs * 1_000) / this.puts;
  }

  async takeTurn(connections: number): Promise<void> {
    const { leader, requests } = this;
    const cpuBeforeMs = cpuMsOf(leader);
    const startMs = performance.now();
    const continues = (nowMs: number): boolean => nowMs < startMs + TURN_MS;
    const { latency } = await loadAll([{ port: leader.port, requests }], connections, continues);
    this.puts += latency.count;
    this.elapsedMs += performance.now() - startMs;
    this.cpuMs += cpuMsOf(leader) - cpuBeforeMs;
  }
}

/** Compares puts into a namespace without triggers and into one with ten filters. They take turns on the same leader. */
export async function idleFilters(
  cluster: ThreeNodes,
  { seconds }: { readonly seconds: number },
): Promise<string[][]> {
  const runs = new Client(urlsOf(cluster), { token: null }).runs('filtered');
  for (const [at, changes] of FILTERS.entries()) await runs.triggers.put(`filter-${at}`, { changes });
  const leader = cluster.nodes[await cluster.leader()] as Program;

  const compare = async (connections: number): Promise<string[][]> => {
    const plain = new Load(leader, 'plain');
    const filtered = new Load(leader, 'filtered');
    for (let turn = 0; turn < (2 * seconds * 1_000) / TURN_MS; turn++)
      for (const load of turn % 2 === 0 ? [plain, filtered] : [filtered, plain])
        await load.takeTurn(connections);
    const rowOf = (name: string, figure: 'perSecond' | 'cpuMicroseconds'): string[] => [
      `${connections} at a time: ${name}`,
      cell(plain[figure]),
      cell(filtered[figure]),
      cell(filtered[figure] / plain[figure], 2),
    ];
    return [rowOf('per second', 'perSecond'), rowOf('CPU time of the leader, µs', 'cpuMicroseconds')];
  };

  // Warms up the code.
  await compare(CONNECTIONS);
  const rows = [...(await compare(CONNECTIONS)), ...(await compare(1))];
  if ((await runs.list({ limit: 1 })).length > 0) throw new Error('a filter has matched a put');
  return [['puts', 'no triggers', 'ten filters', 'ratio'], ...rows];
}
