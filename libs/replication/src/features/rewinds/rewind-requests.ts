import {
  type CommandOutcome,
  type CommitSeq,
  type IdempotencyKey,
  type PastMoment,
  type Provenance,
  type RewindCommand,
  type RewindReport,
  StateError,
} from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { unlessRejected } from '../../errors';
import { refuseUnsupported } from '../../group/command-rules';
import type { RequestOptions } from '../../protocol/reads';
import { randomId } from '../forks/fork-keys';
import { PastReads } from '../forks/past-reads';

export interface RewindRequest {
  readonly ns: string;
  readonly at: PastMoment;
  readonly idempotency?: IdempotencyKey | undefined;
  readonly provenance?: Provenance | undefined;
}

export interface Rewound {
  readonly report: RewindReport;
  /** The commit position at which the rewind was complete. */
  readonly commitSeq: CommitSeq;
  /** Whether an earlier request with the same idempotency key began the rewind. */
  readonly isReplayed: boolean;
}

/** A request waits for this many of its time limits: 10 minutes with the server's 10 seconds. */
const PATIENCE = 60;
/** Attempts of one read or command while the group has no leader. */
const ATTEMPTS = 4;
const PAUSE_MS = 250;

/** Begins the rewinds that this node receives, and waits for their results. A rewind continues without this node. */
export class RewindRequests {
  constructor(private readonly context: Pick<NodeContext, 'router' | 'clock' | 'random'>) {}

  /** After `timeout` the outcome is unknown. After any other `StateError` but `conflict`, it has changed no object. */
  async rewind(request: RewindRequest, options: RequestOptions): Promise<Rewound> {
    const { router, clock, random } = this.context;
    const { ns, at, provenance, idempotency = { key: randomId(random), fingerprint: 'rewind' } } = request;
    const lookup: RewindCommand = { kind: 'rewind', ns, idempotency };
    refuseUnsupported(lookup, router.commandLevel);
    const untilMs = clock.monotonicMs() + PATIENCE * options.timeoutMs;
    const send = (command: RewindCommand): Promise<CommandOutcome> =>
      this.retried(untilMs, async () => {
        const outcome = await router.write(command, options);
        if (outcome.kind === 'rejected' && outcome.code === 'not_ready') unlessRejected(outcome);
        return outcome;
      });

    // Before the moment is resolved, because it may have left the history since the first attempt.
    const earlier = request.idempotency && rewoundOf(await send(lookup), true);
    if (earlier) return earlier;
    const reads = new PastReads(router, { consistency: { kind: 'linearizable' }, ...options });
    const timeline = await this.retried(untilMs, () => reads.timeline(ns, at));
    let outcome = await send({ ...lookup, atSeq: timeline.at.seq, provenance });
    // The lookup waits like any other write, until the rewind has ended.
    if (outcome.kind === 'done' && outcome.results[0]?.kind === 'rewinding')
      outcome = await send(lookup).catch((error: unknown) => {
        throw error instanceof StateError ? outcomeUnknown() : error;
      });
    const rewound = rewoundOf(unlessRejected(outcome), false);
    if (!rewound) throw outcomeUnknown();
    return rewound;
  }

  /** Waits for rewinds, erasures and moves of the namespace until `untilMs`, but only briefly for a leader. */
  private async retried<Result>(untilMs: number, run: () => Promise<Result>): Promise<Result> {
    const { clock } = this.context;
    let timeout: StateError | undefined;
    for (let failures = 0; ;) {
      try {
        return await run();
      } catch (error) {
        if (!(error instanceof StateError)) throw error;
        // After a timeout the outcome stays unknown, even if a later attempt is refused.
        if (error.code === 'timeout') timeout = error;
        failures = error.code === 'not_ready' ? 0 : failures + 1;
        const isTransient = ['not_ready', 'timeout', 'no_leader'].includes(error.code);
        if (!isTransient || failures === ATTEMPTS || clock.monotonicMs() >= untilMs) throw timeout ?? error;
      }
      await new Promise<void>((resolve) => clock.after(PAUSE_MS, resolve));
    }
  }
}

function rewoundOf(outcome: CommandOutcome, isReplayed: boolean): Rewound | undefined {
  if (outcome.kind !== 'done' || outcome.results[0]?.kind !== 'rewound') return undefined;
  return { report: outcome.results[0].report, commitSeq: outcome.commitSeq, isReplayed };
}

function outcomeUnknown(): StateError {
  return new StateError(
    'timeout',
    'The rewind has begun, and continues. To get its result, repeat the request with the same Idempotency-Key.',
  );
}
