import { EventEmitter, once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import type { SeededStream } from '#testkit';
import { Program } from '../../tools/launcher/program';
import type { Ledger } from './ledger';
import type { Report, WorkerLine } from './run-worker';

export const RUNS = 'runs';
const WORKERS = 2;
const MEAN_KILL_PAUSE_MS = 15_000;

/** Starts the worker processes of runs, collects their reports, and kills one of them now and then. */
export class Workers {
  /** By the label of the run that was sent, including the reports of its children. */
  readonly reports = new Map<string, Report[]>();
  private readonly running = new Set<Program>();
  private readonly steps = new EventEmitter();

  constructor(
    private readonly endpoints: string,
    /** A namespace or a pattern. */
    private readonly served: string,
    private readonly ledger: Ledger,
  ) {
    while (this.running.size < WORKERS) this.start();
  }

  /** Each kill follows a step of a handler, because a kill at a random time would mostly hit an idle worker. */
  async killUntil(end: AbortSignal, random: SeededStream): Promise<void> {
    try {
      for (;;) {
        await delay(random.below(2 * MEAN_KILL_PAUSE_MS), undefined, { signal: end });
        const step = random.pick(['called', 'returned', 'sleeping', 'woken']);
        const [worker] = (await once(this.steps, step, { signal: end })) as [Program];
        await delay(random.below(20));
        this.running.delete(worker);
        await worker.kill();
        this.start();
        this.ledger.count(`worker kills in ${this.served}`);
      }
    } catch (error) {
      if (!end.aborted) throw error;
    }
  }

  async stop(): Promise<void> {
    const workers = [...this.running];
    this.running.clear();
    await Promise.all(workers.map((worker) => worker.kill()));
  }

  private start(): void {
    const worker: Program = new Program(process.execPath, [require.resolve('./run-worker'), this.served], {
      environment: { AGENTSTATE_ENDPOINT: this.endpoints },
      onLine: (line) => line.startsWith('{') && this.take(JSON.parse(line) as WorkerLine, worker),
    });
    this.running.add(worker);
    void worker.exit.then(() => {
      if (this.running.has(worker)) this.ledger.fault(`a worker crashed:\n${worker.output.slice(-2_000)}`);
    });
  }

  private take(line: WorkerLine, worker: Program): void {
    if (line.type === 'error')
      return this.ledger.failedCall(`worker of ${this.served}: ${line.text}`, line.cause);
    const id = line.label.split('/')[0]!;
    this.reports.set(id, [...(this.reports.get(id) ?? []), line]);
    this.steps.emit(line.type, worker);
  }
}
