import { encodeCommand } from '#codec';
import type { Call, CallOutcome, CallResult, CallsCommand, StateError } from '#contracts';
import { type Digest, dryRun, Overlay, type StateReader, type Steps, type Usage } from '#state-machine';
import { operationsOf } from './quota';

export interface FitOptions {
  readonly reader: StateReader;
  readonly digest: Digest;
  readonly timeMs: number;
  /** Reserves room for a growth, or returns the error if it doesn't fit. */
  readonly reserve: (growth: Usage, call: Call) => StateError | undefined;
}

/** Measures the calls of a shared request in order. Returns a command in which only the calls that fit will run. */
export function* fitCalls(
  command: CallsCommand,
  { reader, digest, timeMs, reserve }: FitOptions,
): Steps<CallsCommand> {
  const { ns } = command;
  const state = new Overlay(reader);
  const written = new Set<string>();
  const calls: Call[] = [];
  for (const call of command.calls) {
    yield;
    const alone = encodeCommand({ kind: 'calls', ns, calls: [call] }, timeMs);
    const { outcome, changes, growth, writes } = yield* dryRun(state, digest, ns, alone);
    const ids = operationsOf(call).map(({ id }) => id);
    let decided = call.decided;
    if (changes.length === 0) {
      // If it ran, a condition that fails now could hold by then. The positions of earlier calls are not final yet.
      decided ??= ids.some((id) => written.has(id)) ? SKIPPED : onlyOutcome(outcome);
    } else {
      const error = reserve(growth, call);
      if (error)
        decided = { kind: 'rejected', code: error.code, detail: error.message, extras: error.extras };
    }
    calls.push({ ...call, decided });
    if (decided) continue;
    for (const id of ids) written.add(id);
    for (const [key, value] of writes.puts) state.put(key, value);
    for (const key of writes.deletes) state.delete(key);
  }
  return { ...command, calls };
}

const SKIPPED: CallOutcome = { kind: 'skipped' };

function onlyOutcome(outcome: CallOutcome): CallOutcome {
  return outcome.kind === 'done' ? (outcome.results[0] as CallResult).outcome : outcome;
}
