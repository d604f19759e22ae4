import type { Call, ChangeBatch, CommandOutcome, GroupId, Provenance } from '#contracts';

export interface TracedCommand {
  readonly ns: string;
  readonly provenance?: Provenance | undefined;
  /** Each call of a shared request has its own trace. */
  readonly calls?: readonly Call[];
}

/** Measures the steps of writes that belong to a trace. Calls must be cheap and must not throw. */
export interface WriteTracer {
  /** A command was sent towards its leader, or the leader has received it. The step ends with `outcome`. */
  began(
    step: 'forward' | 'commit',
    group: GroupId,
    command: TracedCommand,
    outcome: Promise<CommandOutcome>,
  ): void;
  /** A replica begins to apply entries. It calls the returned function once their changes are stored. */
  applying(group: GroupId): (changes: readonly ChangeBatch[]) => void;
}
