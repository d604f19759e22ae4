import type { ChangeBatch, ChangeEvent } from '#contracts';
import { checkWatchStream } from '#testkit';
import { until } from '../../tools/launcher/until';
import { Client } from './client';
import type { Cluster } from './cluster';
import type { ClusterNode } from './cluster-node';
import { readWatch, type ReceivedEvent, Watcher, type WatchEvent, WatchRefused } from './watcher';
import { random } from './random';

/** Object that marks the end of a history when it is read. It is written more than once. */
const LAST_ID = 'last';
const FROM_FIRST = '?from_commit=1';
const encoder = new TextEncoder();

/** Watches a namespace from its first change until the cluster ends. Each connection goes to a random one of `nodes`. */
export function watchCluster(
  cluster: Cluster,
  ns: string,
  nodes = (): readonly ClusterNode[] => cluster.nodes,
): Watcher {
  const watcher = new Watcher(() => {
    const candidates = nodes();
    return new Client(candidates[Math.floor(random() * candidates.length)]!.url, ns);
  }, FROM_FIRST);
  cluster.atEnd(() => void watcher.stop());
  return watcher;
}

/** Writes an object through any node that accepts it and returns its commit position. */
export async function writeLast(nodes: readonly ClusterNode[], ns: string): Promise<number | undefined> {
  for (const node of nodes) {
    const { status, body } = await new Client(node.url, ns).put(LAST_ID, {});
    if (status === 200) return body.commit_seq;
  }
  return undefined;
}

/** Reads the whole history of a namespace from one node, with a watch that starts at the first change. */
export async function readHistory(
  node: ClusterNode,
  ns: string,
  upTo: number,
): Promise<readonly ChangeBatch[]> {
  const batches: ChangeBatch[] = [];
  let events: ChangeEvent[] = [];
  for (const { id, event: wire } of await readEvents(node, ns, upTo)) {
    if (wire.type === 'PUT' || wire.type === 'DELETE') events.push(changeOf(wire));
    if (id === undefined || events.length === 0) continue;
    batches.push({
      ns,
      commitSeq: Number(id) as ChangeBatch['commitSeq'],
      prevCommitSeq: (batches.at(-1)?.commitSeq ?? 0) as ChangeBatch['commitSeq'],
      tsMs: Date.parse(wire.ts ?? ''),
      events,
    });
    events = [];
  }
  return batches;
}

/** Returns the events of a watch up to the position `upTo`, from the first change or after a position. */
function readEvents(
  node: ClusterNode,
  ns: string,
  upTo: number,
  after?: number,
): Promise<readonly ReceivedEvent[]> {
  const isLast = ({ id }: ReceivedEvent): boolean => Number(id) >= upTo;
  return until(`${node.name} to be current`, () =>
    readWatch(new Client(node.url, ns), { search: FROM_FIRST, after }, isLast).catch(unlessNotReady),
  );
}

function changeOf({ type, id = '', reason, object }: WatchEvent): ChangeEvent {
  return {
    kind: type === 'PUT' ? 'put' : 'delete',
    id,
    type: object?.type ?? 'object',
    tags: object?.tags ?? {},
    ...(reason !== undefined && { reason: reason as 'delete' | 'expired' }),
    ...(object !== undefined && { object: encoder.encode(JSON.stringify(object)) }),
  };
}

/**
 * Writes a last object and reads the whole history through every running node. Returns errors: all nodes must return
 * the same history, and every watcher must have received exactly these changes.
 */
export async function checkWatchers(
  cluster: Cluster,
  ns: string,
  watchers: readonly Watcher[],
): Promise<readonly string[]> {
  const last = await until('the last write', () => writeLast(cluster.up, ns));
  const histories = await Promise.all(
    cluster.up.map(async (node) => ({ node, history: await readHistory(node, ns, last) })),
  );
  const [first] = histories;
  if (first === undefined) throw new Error('no node is running');
  const differing = histories
    .filter(({ history }) => asText(history) !== asText(first.history))
    .map(({ node }) => `${node.name} returns a different history than ${first.node.name}`);
  const faults = await Promise.all(watchers.map((watcher) => checkWatcher(watcher, ns, first.history)));
  return [...differing, ...faults.flat()];
}

/** Stops a watcher once it has reached the end of `history`; returns all differences between them. */
async function checkWatcher(
  watcher: Watcher,
  ns: string,
  history: readonly ChangeBatch[],
): Promise<readonly string[]> {
  const reached = history.at(-1)?.commitSeq ?? 0;
  await watcher.until(
    `a watcher of ${ns} to reach position ${reached}`,
    () => (watcher.lastEventId ?? 0) >= reached,
  );
  await watcher.stop();
  return watcher.connections.flatMap(({ url, after = 0, events }, at, { length }) => {
    const stream = {
      ns,
      filter: {},
      from: after + 1,
      initial: false,
      events,
      ...(at === length - 1 && { reached }),
    };
    return checkWatchStream(stream, history).map((fault) => `connection ${at} to ${url}: ${fault}`);
  });
}

/** Number of concurrent streams in {@link checkResumes}, and of changes to read from each. */
const RESUMES_AT_ONCE = 12;
const RESUMED_CHANGES = 3;

/**
 * Resumes after every position of a namespace's history, alternating between the running nodes. Returns errors: each
 * stream must start with exactly the next changes of the history.
 */
export async function checkResumes(cluster: Cluster, ns: string): Promise<readonly string[]> {
  const nodes = cluster.up;
  const last = await until('the last write', () => writeLast(nodes, ns));
  const history = await readHistory(nodes[0]!, ns, last);
  let next = 0;
  const faults: string[] = [];
  const worker = async (): Promise<void> => {
    while (next + 1 < history.length) {
      const at = next++;
      const node = nodes[at % nodes.length]!;
      const after = history[at]!.commitSeq;
      const reached = history[Math.min(at + RESUMED_CHANGES, history.length - 1)]!.commitSeq;
      const events = await readEvents(node, ns, reached, after);
      const stream = { ns, filter: {}, from: after + 1, initial: false, events, reached };
      for (const fault of checkWatchStream(stream, history))
        faults.push(`resumed after ${after} at ${node.name}: ${fault}`);
    }
  };
  await Promise.all(Array.from({ length: RESUMES_AT_ONCE }, worker));
  return faults;
}

/** A node that lags behind its peers refuses watches for a moment. */
function unlessNotReady(error: unknown): undefined {
  if (error instanceof WatchRefused && error.status === 503) return undefined;
  throw error;
}

function asText(history: readonly ChangeBatch[]): string {
  return JSON.stringify(
    history.map(({ commitSeq, events }) => [
      commitSeq,
      events.map(({ kind, id, object }) => [kind, id, object && Buffer.from(object).toString()]),
    ]),
  );
}
