// The life of one tenant's process: it gets a permit, serves, is emptied, and gets a signal.
import { setTimeout } from 'node:timers/promises';
import { ApiError, NotFoundError } from '#client';
import type { Terminal } from '../terminal';
import { type Child, startChild } from './child-process';
import type { Permit, Permits, PermitState } from './permits';
import type { Place } from './turns';

/** The pause between two checks for running runs begins short, and grows. Each is a request of the tenant. */
const FIRST_CHECK_MS = 50;
const LAST_CHECK_MS = 2_000;
/** Without a response for this long, the leases of the worker have expired too. */
const UNREACHABLE_MS = 60_000;

export interface WorkerSetup {
  readonly permits: Permits;
  readonly command: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
  readonly terminal: Terminal;
  /** The time between the last run of a process and its signal, for work such as saving a memory. */
  readonly lingerMs: number;
}

export class TenantWorker implements Place {
  readonly startMs = performance.now();
  activeMs = this.startMs;
  firstClaimMs: number | undefined;
  endMs: number | undefined;
  running = 0;
  /** Set once its process has started. */
  permit: Permit | undefined;
  private claimSeq = 0;
  private child: Child | undefined;
  private hasExited = false;
  private isSignalled = false;

  constructor(
    readonly namespace: string,
    private readonly setup: WorkerSetup,
  ) {}

  /** Resolves when the process has ended; with the problem, unless the launcher has ended it. */
  async serve(): Promise<string | undefined> {
    const { permits, command, environment, terminal } = this.setup;
    const { namespace } = this;
    let permit: Permit & { readonly token: string };
    try {
      permit = await permits.grant(namespace);
    } catch (error) {
      // The tenant was removed after it was listed.
      return error instanceof NotFoundError ? undefined : `could not start (${(error as Error).message})`;
    }
    if (this.endMs !== undefined) return this.endPermit(permit).then(() => undefined);
    this.permit = permit;
    const variables = { ...environment, AGENTSTATE_TENANT: namespace, AGENTSTATE_TOKEN: permit.token };
    this.child = startChild(command, variables, namespace, terminal);
    const end = await this.child.ended;
    this.hasExited = true;
    if (this.isSignalled) return undefined;
    await this.noteLastClaim(permit);
    await this.endPermit(permit);
    return end;
  }

  observe({ state, claim_seq: claimSeq = 0, running = 0 }: PermitState): void {
    // Its memory has data that is gone, and the server has already ended its runs.
    if (state === 'ended' && this.endMs === undefined) return this.abort();
    if (state === 'elsewhere') return this.end();
    if (state !== 'valid') return;
    const nowMs = performance.now();
    if (claimSeq > 0) this.firstClaimMs ??= nowMs;
    if (running > 0 || this.running > 0 || claimSeq !== this.claimSeq) this.activeMs = nowMs;
    this.claimSeq = claimSeq;
    this.running = running;
  }

  /** Lets the running runs finish, and then signals the process. */
  end(): void {
    if (this.endMs !== undefined) return;
    this.endMs = performance.now();
    if (this.permit) void this.terminateWhenEmpty(this.permit);
  }

  /** Signals the process at once. */
  abort(): void {
    this.endMs ??= performance.now();
    this.isSignalled = true;
    this.child?.terminate();
  }

  private async terminateWhenEmpty(permit: Permit): Promise<void> {
    await this.untilEmpty(permit);
    await setTimeout(Math.max(0, this.activeMs + this.setup.lingerMs - performance.now()), undefined, {
      ref: false,
    });
    this.abort();
  }

  private async untilEmpty(permit: Permit): Promise<void> {
    let responseMs = performance.now();
    for (let pauseMs = FIRST_CHECK_MS; !this.hasExited; pauseMs = Math.min(pauseMs * 1.3, LAST_CHECK_MS)) {
      try {
        if (!(await this.setup.permits.end(permit))) return;
        responseMs = performance.now();
        this.activeMs = responseMs + pauseMs;
      } catch (error) {
        // The worker gets the same refusal, for example after its namespace has left the region.
        if (error instanceof ApiError && error.status < 500 && error.status !== 429) return;
        if (performance.now() - responseMs > UNREACHABLE_MS) return;
      }
      await setTimeout(pauseMs, undefined, { ref: false });
    }
  }

  /** A process that has served a run and exited has not crashed at its start. */
  private async noteLastClaim(permit: Permit): Promise<void> {
    const [state] = await this.setup.permits.work([permit]).then(
      ({ permits }) => permits,
      () => [],
    );
    if (state?.state === 'valid') this.observe(state);
  }

  private async endPermit(permit: Permit): Promise<void> {
    // Otherwise, it expires. No process has its token.
    await this.setup.permits.end(permit).catch(() => undefined);
  }
}
