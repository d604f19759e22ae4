import { type Command, type CommandOutcome, RUN_IDS } from '#contracts';
import type { Clock } from '../../ports';

/** The attempts that one claim has started. */
interface Attempts {
  readonly owner: string;
  count: number;
  /** The end of their leases, in real time. */
  untilMs: number;
}

/**
 * The attempts whose end no worker has reported. A termination, a timeout or a rewind removes the lease of an attempt, but
 * its handler can still occupy the worker. So it counts for as long as that lease would have lasted.
 */
export class OpenAttempts {
  /** By namespace and fencing token. */
  private readonly claims = new Map<string, Attempts>();

  constructor(private readonly clock: Pick<Clock, 'monotonicMs'>) {}

  owners(): readonly string[] {
    const nowMs = this.clock.monotonicMs();
    for (const [key, { untilMs }] of this.claims) if (untilMs <= nowMs) this.claims.delete(key);
    return Array.from(this.claims.values(), ({ owner }) => owner);
  }

  follow(command: Command, outcome: CommandOutcome): void {
    const nowMs = this.clock.monotonicMs();
    if (command.kind === 'lease' && outcome.kind === 'done') {
      const key = `${command.ns}\n${command.token}`;
      const attempts = this.claims.get(key);
      if (command.action === 'release') this.claims.delete(key);
      else if (attempts) attempts.untilMs = nowMs + (command.ttlMs ?? 0);
    }
    if (command.kind !== 'runs') return;
    const { ns, action } = command;
    if (action.type === 'withdraw') this.end(`${ns}\n${action.token}`);
    if (action.type === 'report')
      for (const { token, end } of action.reports) if (end) this.end(`${ns}\n${token}`);
    if (action.type === 'claim' && outcome.kind === 'done')
      for (const result of outcome.results)
        if (result.kind === 'lease' && result.lease.key.startsWith(RUN_IDS.queue))
          this.begin(`${ns}\n${result.lease.token}`, action.owner, nowMs + action.ttlMs);
  }

  private begin(key: string, owner: string, untilMs: number): void {
    this.claims.set(key, { owner, count: (this.claims.get(key)?.count ?? 0) + 1, untilMs });
  }

  private end(key: string): void {
    const attempts = this.claims.get(key);
    if (attempts && --attempts.count === 0) this.claims.delete(key);
  }
}
