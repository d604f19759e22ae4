// The agent that both systems run, and the messages between the benchmark and its caller.
import { randomBytes } from 'node:crypto';

export const AGENT = 'agent';
export const CONCURRENT_RUNS = 64;
export const SLEEP_MS = 10;

export type SystemName = 'AgentState' | 'Restate';

export interface RunShape {
  readonly inputBytes: number;
  readonly steps: number;
  readonly resultBytes: number;
  /** Whether a sleep follows each step. */
  readonly sleeps: boolean;
}

export const THREE_STEPS: RunShape = { inputBytes: 0, steps: 3, resultBytes: 100, sleeps: false };

export interface Input extends Omit<RunShape, 'inputBytes'> {
  readonly text: string;
}

/** The caller sends runs until it has reached `runs` or `seconds`. */
export type Load = { readonly shape: RunShape; readonly concurrency: number } & (
  { readonly runs: number } | { readonly seconds: number }
);

export interface LoadResult {
  readonly runs: number;
  readonly seconds: number;
  /** From the send of a run to its result. */
  readonly medianMs: number;
}

/** The durable calls of one system. */
export interface Durable {
  step(name: string, work: () => string): PromiseLike<unknown>;
  sleep(name: string): PromiseLike<unknown>;
}

/** Random, because repeated letters would compress to almost nothing. */
export const randomText = (bytes: number): string => randomBytes(bytes).toString('base64').slice(0, bytes);

/** Returns the number of steps, which the caller verifies. */
export async function runAgent({ steps, resultBytes, sleeps }: Input, durable: Durable): Promise<number> {
  for (let step = 0; step < steps; step++) {
    await durable.step(`step-${step}`, () => randomText(resultBytes));
    if (sleeps) await durable.sleep(`sleep-${step}`);
  }
  return steps;
}
