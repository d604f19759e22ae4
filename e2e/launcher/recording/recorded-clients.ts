import type { ChangeBatch } from '#contracts';
import { DecidedHistory, type ObjectInput } from '#testkit';
import { until } from '../../../tools/launcher/until';
import type { Cluster } from '../cluster';
import type { ClusterNode } from '../cluster-node';
import { NodeChoice, pick } from './node-choice';
import { NodeRequests, type NodeRequest, type Reply } from './node-requests';
import { Pace } from '../pace';
import { RecordedAgent } from './recorded-agent';
import { RecordedHistory } from './recorded-history';
import { type Outcome, RecordedSdk } from './recorded-sdk';
import { readHistory, writeLast } from '../watch-history';
import { random } from '../random';

export interface RecordedClientsOptions {
  readonly ns: string;
  readonly clients?: number;
  /** Number of additional clients that take leases, write batches, and repeat commands with an unknown outcome. */
  readonly agents?: number;
  readonly keys?: number;
  /** Returns the nodes that receive requests. Defaults to all nodes, including stopped ones. */
  readonly nodes?: () => readonly ClusterNode[];
  /** Pause between the requests of one client. Keeps the history short if every position is read back. */
  readonly thinkMs?: number;
}

/** Callers of the SDK, in addition to the clients that send their own requests. */
const SDK_CALLERS = 4;
/** Pause after a rejected request. */
const REFUSED_PAUSE_MS = 20;

/**
 * Clients that put, get and delete a few objects through random nodes while the test injects faults. They record every
 * call and response. The recorded history must be linearizable. This also proves that no acknowledged write is lost,
 * because at the end every object is read through every node. Some of them share requests through the SDK.
 */
export class RecordedClients {
  readonly pace = new Pace();
  private readonly history = new RecordedHistory();
  private readonly requests: NodeRequests;
  private readonly sdk: RecordedSdk;
  private readonly keys: readonly string[];
  private readonly running: Promise<unknown>;
  private stopping = false;
  private isClosed = false;
  private values = 0;

  constructor(
    private readonly cluster: Cluster,
    private readonly options: RecordedClientsOptions,
  ) {
    const { clients = 8, agents = 0, keys = 12 } = options;
    this.requests = new NodeRequests(options.ns);
    this.sdk = new RecordedSdk(options.ns, this.choice(0), this.history);
    this.keys = Array.from({ length: keys }, (_, at) => `key-${at}`);
    this.running = Promise.all([
      ...Array.from({ length: clients }, (_, client) => this.client(client)),
      ...Array.from({ length: SDK_CALLERS }, (_, caller) => this.sdkCaller(`sdk-${caller}`)),
      ...Array.from({ length: agents }, (_, agent) => this.agent(agent).run()),
    ]);
    cluster.atEnd(() => {
      this.stopping = true;
      this.isClosed = true;
      this.sdk.stop();
      this.requests.close();
    });
  }

  get acknowledged(): number {
    return this.history.acknowledgedAtMs.length;
  }

  /** Resolves after this many more writes were acknowledged. */
  async writes(count: number): Promise<void> {
    const target = this.acknowledged + count;
    await this.pace.atFullSpeed(() => until(`${count} more writes`, () => this.acknowledged >= target));
  }

  /** Returns the longest time without an acknowledged write since a time of `performance.now()`. */
  longestPauseMs(sinceMs: number): number {
    let longest = 0;
    let last = sinceMs;
    for (const at of this.history.acknowledgedAtMs) {
      if (at < sinceMs) continue;
      longest = Math.max(longest, at - last);
      last = at;
    }
    return Math.max(longest, this.stopping ? 0 : performance.now() - last);
  }

  /** Number of responses so far, by operation and status. */
  get summary(): string {
    return this.history.summary;
  }

  async stop(): Promise<void> {
    this.stopping = true;
    this.sdk.stop();
    await this.running;
  }

  /**
   * Stops the clients, reads every object and every change through every running node, and returns all errors found.
   */
  async check(): Promise<readonly string[]> {
    await this.pace.atFullSpeed(() =>
      until('the retry of a shared request with a lost response', () => this.sdk.replays > 0),
    );
    await this.stop();
    const readers = this.cluster.up;
    for (const node of readers) {
      for (const id of this.keys) {
        await until(`a read of ${id} through ${node.name}`, () =>
          this.perform('reader', node, { op: 'get', id }),
        );
      }
    }
    this.requests.close();
    const decided = new DecidedHistory([this.options.ns], (id) => !this.keys.includes(id));
    const last = await until('the last write', () => writeLast(readers, this.options.ns));
    try {
      for (const node of readers) {
        const batches = await readHistory(node, this.options.ns, last);
        decided.compareBatches(node.name, this.options.ns, batches);
        checkWrittenOnce(batches);
      }
    } catch (error) {
      return [String(error)];
    }
    return this.history.judge(decided);
  }

  private choice(client: number): NodeChoice {
    const { nodes } = this.cluster;
    return new NodeChoice(() => this.options.nodes?.() ?? nodes, nodes[client % nodes.length]);
  }

  private agent(agent: number): RecordedAgent {
    return new RecordedAgent({
      name: `agent-${agent}`,
      ns: this.options.ns,
      ids: this.keys,
      requests: this.requests,
      choice: this.choice(agent),
      history: this.history,
      pace: this.pace,
      isStopping: () => this.stopping,
      isOver: () => this.isClosed,
    });
  }

  private async client(client: number): Promise<void> {
    const choice = this.choice(client);
    while (!this.stopping) {
      const isDone = await choice.send(
        (node) => this.perform(client, node, this.operation()),
        (isServed) => isServed,
      );
      await this.pause(isDone);
    }
  }

  private async sdkCaller(name: string): Promise<void> {
    while (!this.stopping) {
      const input = this.operation();
      await this.pause(await this.record(name, input, () => this.sdk.perform(input)));
    }
  }

  private async pause(isDone: boolean): Promise<void> {
    const pauseMs = isDone ? this.options.thinkMs : REFUSED_PAUSE_MS;
    if (pauseMs !== undefined) await new Promise((resolve) => setTimeout(resolve, pauseMs));
    await this.pace.turn();
  }

  private operation(): ObjectInput {
    const id = pick(this.keys);
    const kind = random();
    if (kind < 0.35) return { op: 'get', id };
    if (kind < 0.42) return { op: 'delete', id };
    const value = JSON.stringify(`v${++this.values}`);
    const ifMatch = kind < 0.7 ? this.history.newest.get(id) : undefined;
    return { op: 'put', id, value, ...(ifMatch !== undefined && { ifMatch }) };
  }

  /** Sends a request and returns whether there was a response. */
  private perform(process: string | number, node: ClusterNode, input: ObjectInput): Promise<boolean> {
    return this.record(process, input, async () => {
      try {
        const reply = await this.requests.send(node, requestOf(input));
        this.history.count(`${input.op} ${reply.status}`);
        return outcomeOf(input, reply);
      } catch (error) {
        const { code = 'broken' } = error as NodeJS.ErrnoException;
        this.history.count(`${input.op} ${code}`);
        return code === 'ECONNREFUSED' ? 'refused' : 'unknown';
      }
    });
  }

  private async record(
    process: string | number,
    input: ObjectInput,
    send: () => Promise<Outcome>,
  ): Promise<boolean> {
    const { history } = this;
    const handle = history.objects.call(process, input);
    const outcome = await send();
    if (outcome === 'refused') history.withoutEffect.add(handle);
    if (typeof outcome === 'string') return false;
    const { output } = outcome;
    history.objects.complete(handle, output);
    if (output.kind === 'found' || output.kind === 'ok') history.observe(output.commitSeq ?? 0);
    if (output.kind === 'found' || (output.kind === 'ok' && input.op === 'put')) {
      history.newest.set(input.id, output.commitSeq ?? 0);
    }
    if (output.kind === 'ok') history.acknowledgedAtMs.push(performance.now());
    return true;
  }
}

/** Each put of a client has a new value, so a value in two versions means that a retry was applied again. */
function checkWrittenOnce(batches: readonly ChangeBatch[]): void {
  const values = new Set<string>();
  for (const { object } of batches.flatMap(({ events }) => events)) {
    const [, value] = /"body":"(v\d+)"/.exec(Buffer.from(object ?? []).toString()) ?? [];
    if (value === undefined) continue;
    if (values.has(value)) throw new Error(`the put of ${value} was applied twice`);
    values.add(value);
  }
}

function requestOf(input: ObjectInput): NodeRequest {
  const { op, id } = input;
  const ifMatch = op === 'get' ? undefined : input.ifMatch;
  return {
    method: op.toUpperCase(),
    path: `/objects/${id}`,
    ...(ifMatch !== undefined && { headers: { 'if-match': `"${ifMatch}"` } }),
    ...(op === 'put' && { body: { body: JSON.parse(input.value) as unknown } }),
  };
}

function outcomeOf(input: ObjectInput, { status, headers, json }: Reply): Outcome {
  switch (status) {
    case 200: {
      const commitSeq = Number(json?.['commit_seq']);
      return input.op === 'get'
        ? { output: { kind: 'found', value: JSON.stringify(json?.['body']), commitSeq } }
        : { output: { kind: 'ok', commitSeq } };
    }
    case 204:
      return { output: { kind: 'ok', commitSeq: Number(headers['x-commit-seq']) } };
    case 404:
      return { output: { kind: 'absent' } };
    case 412:
      return {
        output: { kind: 'precondition_failed', currentCommitSeq: Number(json?.['current_commit_seq'] ?? 0) },
      };
    // These statuses guarantee that the operation had no effect.
    case 503:
    case 507:
      return 'refused';
    case 504:
      return 'unknown';
    default:
      throw new Error(`${input.op} returned ${status}: ${JSON.stringify(json)}`);
  }
}
