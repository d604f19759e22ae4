// Runs one process for each tenant that has work; see docs/adr/0280-tenant-borders.md.
//
// In each round, the launcher asks the server for the tenants with due runs, and for the state of its processes. It starts
// a process for the tenants that have waited longest, and ends those that are idle or have had their turn. A process
// gets a token with a permit. To end it, the launcher ends that permit, waits for the running runs, and sends a signal.
import { setTimeout } from 'node:timers/promises';
import { ApiError } from '#client';
import { Backoff } from './backoff';
import type { Permit, Work } from './permits';
import { TenantWorker, type WorkerSetup } from './tenant-worker';
import { processesToEnd, START_MS } from './turns';

const ROUND_MS = 100;
/** While no tenant waits, the states of the processes are read less often. */
const STATES_MS = 1_000;
const AFTER_ERROR_MS = 1_000;
/** A shorter problem, such as an election, is not reported. */
const REPORT_AFTER_MS = 3_000;

export interface LauncherSettings {
  readonly max: number;
  readonly idleMs: number;
  /** The age at which a process is replaced, well before its token expires. */
  readonly lifeMs: number;
}

type Started = TenantWorker & { readonly permit: Permit };

export class Launcher {
  private readonly workers = new Map<TenantWorker, Promise<void>>();
  /** The tenants that need a process. The one that has waited longest is first. */
  private readonly waiting = new Set<string>();
  private readonly backoff = new Backoff();
  private statesMs = 0;
  private problem: { readonly sinceMs: number; isReported: boolean } | undefined;
  private isStopping = false;

  constructor(
    private readonly setup: WorkerSetup,
    private readonly settings: LauncherSettings,
  ) {}

  /** Resolves after {@link stop}, when all processes have ended. Rejects if the server refuses the launcher. */
  async run(): Promise<void> {
    try {
      while (!this.isStopping) {
        const startMs = performance.now();
        const isDone = await this.round();
        // A large backlog makes the request slower, and must not keep the server busy.
        await setTimeout(
          isDone
            ? Math.min(Math.max(ROUND_MS, 4 * (performance.now() - startMs)), STATES_MS)
            : AFTER_ERROR_MS,
        );
      }
    } finally {
      this.stop();
      await Promise.all(this.workers.values());
    }
  }

  /** Starts no more processes, and lets the others finish their running runs. */
  stop(): void {
    this.isStopping = true;
    for (const worker of this.workers.keys()) {
      // Its last known state can be a second old.
      worker.activeMs = performance.now();
      worker.end();
    }
  }

  /** Signals all processes without waiting for their runs. */
  abort(): void {
    this.isStopping = true;
    for (const worker of this.workers.keys()) worker.abort();
  }

  private async round(): Promise<boolean> {
    const needsStates = this.waiting.size > 0 || performance.now() - this.statesMs >= STATES_MS;
    const isServing = (worker: TenantWorker): worker is Started =>
      worker.permit !== undefined && worker.endMs === undefined;
    const observed = needsStates ? [...this.workers.keys()].filter(isServing) : [];
    const work = await this.readWork(observed.map(({ permit }) => permit));
    if (!work || this.isStopping) return work !== undefined;
    if (needsStates) this.statesMs = performance.now();
    for (const [at, worker] of observed.entries()) {
      const hadClaimed = worker.firstClaimMs !== undefined;
      worker.observe(work.permits[at] ?? { state: 'unknown' });
      if (!hadClaimed && worker.firstClaimMs !== undefined) this.backoff.succeeded(worker.namespace);
    }
    const due = new Set(work.due);
    this.startWaiting(due);
    // An older state could end a process that has become busy since.
    if (needsStates) this.endUnneeded(due);
    return true;
  }

  private async readWork(permits: readonly Permit[]): Promise<Work | undefined> {
    try {
      const work = await this.setup.permits.work(permits);
      const groups = work.unreachable_groups;
      this.noteProblem(groups.length > 0 ? `group ${groups.join(', ')} is unavailable` : undefined);
      return work;
    } catch (error) {
      if (error instanceof ApiError && error.status < 500 && error.status !== 429) throw error;
      this.noteProblem((error as Error).message);
      return undefined;
    }
  }

  private noteProblem(text: string | undefined): void {
    if (text === undefined) {
      if (this.problem?.isReported) this.report('all tenants can be served again');
      this.problem = undefined;
      return;
    }
    const problem = (this.problem ??= { sinceMs: performance.now(), isReported: false });
    if (problem.isReported || performance.now() - problem.sinceMs < REPORT_AFTER_MS) return;
    problem.isReported = true;
    this.report(`runs may stay queued; retrying: ${text}`);
  }

  private startWaiting(due: ReadonlySet<string>): void {
    const { waiting, workers } = this;
    const nowMs = performance.now();
    const free = (): number => this.settings.max - workers.size;
    const served = new Set(Array.from(workers.keys(), ({ namespace }) => namespace));
    const mayStart = (ns: string): boolean => due.has(ns) && this.backoff.mayStart(ns, nowMs);
    for (const ns of waiting) if (!mayStart(ns)) waiting.delete(ns);
    for (const ns of due) if (mayStart(ns) && !served.has(ns)) waiting.add(ns);
    for (const ns of waiting) {
      if (free() === 0) return;
      waiting.delete(ns);
      this.start(ns);
    }
    // A long run in an ending process must not hold up the other runs of its tenant. But with more than two processes,
    // or with the last free place, such runs could starve all other tenants.
    for (const ns of served) {
      const own = [...workers.keys()].filter(({ namespace }) => namespace === ns);
      if (free() > 1 && own.length === 1 && own[0]?.endMs !== undefined && mayStart(ns)) this.start(ns);
    }
  }

  private start(namespace: string): void {
    const worker = new TenantWorker(namespace, this.setup);
    this.workers.set(worker, this.serve(worker));
  }

  private endUnneeded(due: ReadonlySet<string>): void {
    const nowMs = performance.now();
    const situation = {
      nowMs,
      due,
      processes: [...this.workers.keys()],
      waiting: this.waiting.size,
      ...this.settings,
    };
    for (const worker of processesToEnd(situation)) {
      worker.end();
      if (worker.firstClaimMs === undefined && due.has(worker.namespace))
        this.failedAtStart(
          worker,
          `has claimed no run in ${START_MS / 1_000} s; if it lacks the handler of an agent, name the others with --agent`,
        );
    }
  }

  private async serve(worker: TenantWorker): Promise<void> {
    const problem = await worker.serve();
    this.workers.delete(worker);
    if (problem === undefined) return;
    if (worker.firstClaimMs === undefined) return this.failedAtStart(worker, problem);
    this.backoff.succeeded(worker.namespace);
    this.report(`the worker of ${worker.namespace} ${problem}; it starts again when that tenant has work`);
  }

  private failedAtStart({ namespace }: TenantWorker, problem: string): void {
    const delayMs = this.backoff.failed(namespace, performance.now());
    this.report(`the worker of ${namespace} ${problem}; retrying in ${Math.round(delayMs / 1_000)} s`);
  }

  private report(text: string): void {
    this.setup.terminal.err(`agentstate: ${text}\n`);
  }
}
