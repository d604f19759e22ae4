// One conversation with an agent, whose worker is killed or redeployed, or whose run is stopped.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import {
  Client,
  currentRun,
  type RunContext,
  type RunEvent,
  type RunHandler,
  validOutput,
} from '@agentstate/client';

export type Disturbance = 'none' | 'kill' | 'kill after a request' | 'deploy' | 'stop';
export interface Question {
  readonly tool?: string;
  readonly arguments: { readonly amount?: number };
}

const ENDPOINT = process.env['AGENTSTATE_ENDPOINT']!;
const LONG_SECONDS = 240;
export const client = new Client(ENDPOINT);

export async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await setTimeout(5);
}

/** The disturbance happens in the middle of the step, or after the request, with the number `at`. */
export class World {
  readonly namespace = randomUUID();
  /** The output of each message, or the name of its error. */
  readonly results: unknown[] = [];
  /** The finished model calls with their requests, and the finished tools. */
  readonly steps: unknown[][] = [];
  readonly questions: Question[] = [];
  text = '';
  suspendAfterSeconds: number | undefined;
  /** Delays each answer or stop. */
  beforeAnswer: ((runId: string) => Promise<unknown>) | undefined;
  isDisturbed = false;
  readonly runs = client.runs(this.namespace);
  private readonly relay = createServer((worker) => this.forward(worker));
  private readonly sockets: Socket[] = [];
  private readonly workers: AbortController[] = [];
  private readonly attempts: RunContext[] = [];
  private isCut = false;
  private killed: RunContext[] = [];
  private handler: ((client: Client) => RunHandler) | undefined;

  constructor(
    private readonly disturbance: Disturbance = 'none',
    private at = 0,
  ) {}

  /** Approves amounts up to 100. */
  answer(question: Question): true | string {
    this.questions.push(question);
    return (question.arguments.amount ?? 0) <= 100 || 'too much';
  }

  /** A model or a tool calls this between its start and its end. */
  async step(...description: unknown[]): Promise<void> {
    const run = currentRun();
    if (run && this.disturbance !== 'kill after a request' && this.isDue()) {
      if (this.disturbance === 'kill') await this.kill();
      else if (this.disturbance === 'stop') {
        await this.runs.stop(run.id);
        this.killed.push(run);
      } else {
        this.workers[0]!.abort();
        this.start(ENDPOINT);
        await until(() => run.isEnding);
      }
    }
    if (run && this.killed.includes(run)) await new Promise(() => undefined);
    this.steps.push(JSON.parse(JSON.stringify(description)) as unknown[]);
  }

  /** Resolves when a parallel tool has finished, and the run has stored its result. */
  async after(tool: string): Promise<void> {
    const run = currentRun();
    await until(() => this.steps.some(([name]) => name === tool) || run?.signal.aborted === true);
    while (run && !run.signal.aborted && !this.killed.includes(run)) {
      const results = await client.namespace(this.namespace).query({ prefix: 'runs/result/' }).all();
      if (JSON.stringify(results).includes(`${tool} done`)) return;
      await setTimeout(5);
    }
  }

  /** Without `answers`, it stops each run that waits. */
  async serve(handler: (client: Client) => RunHandler, messages: unknown[], answers = true): Promise<void> {
    this.handler = handler;
    await once(this.relay.listen(0, '127.0.0.1'), 'listening');
    this.start(`http://127.0.0.1:${(this.relay.address() as AddressInfo).port}`);
    try {
      for (const message of messages) await this.follow((await this.runs.send('chat', message)).id, answers);
    } finally {
      for (const worker of this.workers) worker.abort();
      this.cut();
    }
  }

  private async follow(id: string, answers: boolean): Promise<void> {
    const events: RunEvent[] = [];
    for await (const event of this.runs.events(id)) {
      events.push(event);
      if (event.type !== 'waiting') continue;
      await this.beforeAnswer?.(id);
      if (answers) await this.runs.answer(id, event.data.id, this.answer(event.data.data as Question));
      else await this.runs.stop(id);
    }
    const { status, output, error } = await this.runs.get(id);
    for (const { data } of validOutput(events)) this.text += data as string;
    this.results.push(status === 'done' ? output : (/RunFailed: ([^:\n]*)/.exec(error ?? '')?.[1] ?? status));
  }

  private isDue(): boolean {
    const isDue = --this.at === 0;
    this.isDisturbed ||= isDue;
    return isDue;
  }

  private start(url: string): void {
    const [own, worker] = [new Client(url), new AbortController()];
    const handler = this.handler!(own);
    this.workers.push(worker);
    const handle: RunHandler = (run) => {
      this.attempts.push(run);
      return handler(run);
    };
    const options = { ttlSeconds: LONG_SECONDS, drainSeconds: LONG_SECONDS, retryDelayMs: 0 };
    void own.runs(this.namespace).serve(handle, {
      ...options,
      suspendAfterSeconds: this.suspendAfterSeconds,
      signal: worker.signal,
      onError: () => undefined,
    });
  }

  /** The worker loses its connections, and its steps never end. A release saves the wait for its lease's expiry. */
  private async kill(): Promise<void> {
    this.killed = [...this.attempts];
    this.cut();
    const base = `${ENDPOINT}/v1/${this.namespace}`;
    const leases = (await (await fetch(`${base}/leases`)).json()) as Record<string, unknown>[];
    for (const { key, owner, token } of leases) {
      const [headers, body] = [{ 'content-type': 'application/json' }, JSON.stringify({ key, owner, token })];
      await fetch(`${base}/lease/release`, { method: 'POST', headers, body });
    }
    this.start(ENDPOINT);
  }

  private cut(): void {
    // A closed port could be given to the relay of another test.
    this.isCut = true;
    this.relay.unref();
    for (const socket of this.sockets) socket.destroy();
  }

  private forward(worker: Socket): void {
    if (this.isCut) return void worker.destroy();
    const node = connect(Number(new URL(ENDPOINT).port), '127.0.0.1');
    for (const socket of [worker, node]) this.sockets.push(socket.setNoDelay().on('error', () => undefined));
    worker.pipe(node).on('data', (data: Buffer) => {
      if (this.disturbance === 'kill after a request' && this.attempts.length > 0 && this.isDue())
        void this.kill();
      else worker.write(data);
    });
  }
}
