import { ConfigurationError, MAX_SECONDS } from '../errors.js';
import { Sha256 } from '../streams/digest.js';

/** The state of a run. The last three are final. */
export type RunStatus = 'queued' | 'running' | 'waiting' | 'done' | 'stopped' | 'failed';

/** A question that a handler has asked. */
export interface RunQuestion {
  /** Unique within its run. */
  readonly id: string;
  /** The JSON value that the handler passed to `ask`. */
  readonly data: unknown;
}

/** A question with its answer. */
export interface RunAnswer extends RunQuestion {
  /** The answer. */
  readonly value: unknown;
  /** The author of the answer: the subject of the token or, on a server without keys, the client's `actor`. */
  readonly by: string | null;
}

/** Something that an unfinished run waits for. */
export interface RunWait {
  /** `delay`: that of `send`. `worker`: a free worker of its agent, or its turn on the thread. */
  readonly type: 'delay' | 'worker' | 'retry' | 'question' | 'sleep' | 'child' | 'message';
  /** The name of the question, the sleep, the child or the `receive`; for a worker, the agent. */
  readonly name: string | null;
  /** The time at which the wait ends, RFC 3339. */
  readonly until: string | null;
}

/** A period in the timeline of a run. */
export interface RunTimelineItem {
  /** Each try of a function of `once` is an `effect`. `backoff` is the delay after a failure. */
  readonly type: 'queue' | 'attempt' | 'effect' | 'question' | 'sleep' | 'child' | 'receive' | 'backoff';
  /** The name of an effect or a wait, the number of an attempt, or the agent of a queue. */
  readonly name: string | null;
  /** The time at which it began, RFC 3339. */
  readonly start: string;
  /** The time at which it ended; `null` while it is open. */
  readonly end: string | null;
  /** A short text of its error; otherwise `null`. */
  readonly error: string | null;
  /** Of a `queue`: the reason for which the run has waited; `null` if the item is coarse. */
  readonly reason?: 'no_worker' | 'thread_busy' | 'limit' | 'delay' | null;
  /** Of a `child`: the id of its run. */
  readonly run?: string;
  /** Of a `receive`: the ids of the messages that it has taken. */
  readonly messages?: readonly string[];
  /** Set if the item stands for a period without a record. */
  readonly coarse?: true;
  /** Set if items before this one were left out, because of the size limit. */
  readonly followsGap?: true;
}

/** A message that `receive` has taken. */
export interface RunMessage<Input = unknown> {
  /** The id of the run as which it was sent. */
  readonly id: string;
  /** The JSON value that was sent. */
  readonly input: Input;
  /** The JSON value that was sent for the application. */
  readonly metadata: unknown;
  /** The sender: the subject of the token or, on a server without keys, the client's `actor`. */
  readonly by: string | null;
}

/** The firing that has sent a run. That of a schedule has `dueAt` and `missed`; that of a change has the other two fields. */
export interface RunTrigger {
  /** The id of the trigger. */
  readonly id: string;
  /** The last time that was due, RFC 3339. */
  readonly dueAt?: string;
  /** The number of earlier due times for which this run stands, counted up to 1,000. */
  readonly missed?: number;
  /** The id of the changed object. */
  readonly objectId?: string;
  /** The commit position of its change. */
  readonly commitSeq?: number;
}

/** One turn of an agent on a thread. */
export interface Run<Input = unknown, Output = unknown> {
  /** Unique within its namespace. */
  readonly id: string;
  /** Its namespace. Every run that the client returns has it. */
  readonly namespace?: string;
  /** The thread, whose runs follow each other. */
  readonly thread: string;
  /** The JSON value that was sent. */
  readonly input: Input;
  /** The state of the run. */
  readonly status: RunStatus;
  /** The result of the handler. */
  readonly output: Output | null;
  /** The stack trace of the last failed attempt, unless the run is done. */
  readonly error: string | null;
  /** The number of the current or last attempt; 0 before the first. Waiting and a worker's shutdown use none. */
  readonly attempts: number;
  /** The open questions. */
  readonly questions: readonly RunQuestion[];
  /** The answered questions. */
  readonly answers: readonly RunAnswer[];
  /** The name of the current or last worker. */
  readonly worker: string | null;
  /** The id of the run whose idempotency keys this one has. */
  readonly retryOf: string | null;
  /** The id of the failed run that this one continues, after a `retry`; otherwise `null`. */
  readonly continues?: string | null;
  /** The id of the run that continues this failed one; otherwise `null`. */
  readonly successor?: string | null;
  /** The id of the first run in its chain of retries; otherwise its own. `null` on servers up to version 0.4. */
  readonly firstId?: string | null;
  /** The topic of a message; otherwise `null`. */
  readonly topic?: string | null;
  /** The id of the run that has taken this message, which is then `done` without an output; otherwise `null`. */
  readonly takenBy?: string | null;
  /** The firing that has sent it; otherwise `null`. */
  readonly trigger?: RunTrigger | null;
  /** The agent whose workers serve it. */
  readonly agent: string | null;
  /** The id of the run that has called it. */
  readonly parent: string | null;
  /** The JSON value that was sent for the application. */
  readonly metadata: unknown;
  /** The things that it waits for. A run that waits only for a time, children or messages is `queued`. */
  readonly waitsFor: readonly RunWait[];
  /** The time at which it was sent, RFC 3339. */
  readonly createdAt: string;
  /** The time of its last change. */
  readonly updatedAt: string;
}

/** The event of one `emit`. */
export interface OutputEvent {
  /** The type of the event. */
  readonly type: 'output';
  /** The emitted value. */
  readonly data: unknown;
  /** The number of the event, from 1. */
  readonly offset: number;
  /** The step of a framework that has emitted it. */
  readonly step?: string | null | undefined;
}

/** An event of a run. `offset` numbers the events from 1. */
export type RunEvent =
  | OutputEvent
  | {
      /** The run waits for an answer. */
      readonly type: 'waiting';
      /** The question. */
      readonly data: RunQuestion & {
        /** Set if the question accepted no more answers when the event was read. */
        readonly outcome?: 'answered' | 'unanswered';
      };
      /** The number of the event. */
      readonly offset: number;
    }
  | {
      /** An attempt repeats interrupted work. */
      readonly type: 'restart';
      /** The earlier `output` events with a higher offset than this one no longer count. */
      readonly data: Pick<OutputEvent, 'offset'>;
      /** The number of the event. */
      readonly offset: number;
    }
  | {
      /** The last event. */
      readonly type: 'end';
      /** The result of the run. */
      readonly data: Pick<Run, 'status' | 'output' | 'error'> & {
        /** Set for a taken message: the id of its taker, whose events have the response. */
        readonly taken_by?: string | null;
      };
      /** The number of the event. */
      readonly offset: number;
    };

export const STATUSES: readonly RunStatus[] = ['queued', 'running', 'waiting', 'done', 'stopped', 'failed'];
const NAME_BYTES = 256;
/** The name of a repeated question or sleep has room for its suffix. */
export const REPEATED_NAME_BYTES = 240;
/** Longer timers fire at once. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

/** Whether a name stands for all namespaces that begin with the text before its `*`. */
export const isPattern = (name: string): boolean => String(name).endsWith('*');

export function isName(name: unknown): name is string {
  const isText = typeof name === 'string' && /^[^\p{Cc}\p{Surrogate}]+$/u.test(name);
  return isText && new TextEncoder().encode(name).length <= NAME_BYTES;
}

export function checkedName(kind: string, name: unknown): string {
  if (isName(name)) return name;
  throw new ConfigurationError(
    `${JSON.stringify(name)} is not a valid ${kind}; use a string of 1 to ${NAME_BYTES} bytes without control characters`,
  );
}

export function checkedSeconds(option: string, seconds: number | undefined, least = 0): number | undefined {
  if (seconds === undefined || (typeof seconds === 'number' && seconds >= least && seconds <= MAX_SECONDS))
    return seconds;
  throw new ConfigurationError(`${option} is ${String(seconds)}; use ${least} seconds to 100 years`);
}

/** A time that has passed means now, so that `due - now` works after an outage and in a replay. */
export function checkedDelay(option: string, seconds: number | undefined): number | undefined {
  return checkedSeconds(option, typeof seconds === 'number' ? Math.max(0, seconds) : seconds);
}

/** Returns the first 32 hex digits of the SHA-256 of a text. */
export function digestOf(text: string): string {
  const digest = new Sha256();
  digest.update(new TextEncoder().encode(text));
  return digest.digest().slice(0, 32);
}

/** Returns the `output` events of a run that no `restart` has voided. */
export function validOutput(events: Iterable<RunEvent>): OutputEvent[] {
  let output: OutputEvent[] = [];
  for (const event of events) {
    if (event.type === 'output') output.push(event);
    else if (event.type === 'restart') output = output.filter(({ offset }) => offset <= event.data.offset);
  }
  return output;
}
