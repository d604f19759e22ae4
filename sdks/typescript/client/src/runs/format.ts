// Runs, and the objects that store them; see sdks/runs/FORMAT.md.
import { ConfigurationError, ProtocolError } from '../errors.js';
import { randomId } from '../ids.js';
import type { BatchOperation, JsonPatchStep, StoredObject } from '../objects.js';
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

/** One turn of an agent on a thread. */
export interface Run<Input = unknown, Output = unknown> {
  /** Unique within its namespace. */
  readonly id: string;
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
      readonly data: RunQuestion;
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
      readonly data: Pick<Run, 'status' | 'output' | 'error'>;
      /** The number of the event. */
      readonly offset: number;
    };

/** An event as its stream stores it. */
export type Message = Pick<OutputEvent, 'data' | 'step'> & { readonly type: RunEvent['type'] };

export interface RunBody
  extends
    Pick<Run, 'id' | 'thread' | 'input' | 'status' | 'attempts' | 'questions'>,
    Partial<Pick<Run, 'output' | 'error' | 'worker'>> {
  readonly format: number;
  readonly key: string;
  readonly failures: number;
  readonly interrupted: boolean;
  readonly answers: readonly (Omit<RunAnswer, 'by'> & Partial<RunAnswer>)[];
  readonly retention_seconds: number;
}
export type Fields = Partial<RunBody>;
export type Queue = StoredObject<{ readonly thread: string; readonly runs: readonly string[] }>;

const FORMAT = 1;
export const RUN = 'runs.run';
export const RESULT = 'runs.result';
export const READY = { type: 'runs.queue', tags: { state: 'ready' } };
export const STATUSES: readonly RunStatus[] = ['queued', 'running', 'waiting', 'done', 'stopped', 'failed'];
/** A thread's name is also the value of a tag. */
const NAME_BYTES = 256;

const isFinal = (status: unknown): boolean =>
  status === 'done' || status === 'stopped' || status === 'failed';

/** One version of a run's object. */
export class StoredRun {
  readonly body: RunBody;
  readonly answers: readonly RunAnswer[];
  readonly isFinished: boolean;
  readonly isStopping: boolean;
  /** The id of its stream. */
  readonly events: string;
  /** The prefix of the results of `once`. */
  readonly results: string;

  constructor(readonly stored: StoredObject) {
    this.body = stored.body as RunBody;
    if (stored.type !== RUN || this.body.format !== FORMAT)
      throw new ProtocolError(`${stored.id} is not a run of format ${FORMAT}; upgrade @agentstate/client`);
    // Only the server can name an author. The next write copies it from the version that added the answer.
    this.answers = this.body.answers.map((one) => ({ by: stored.by ?? null, ...one }));
    this.isFinished = isFinal(this.body.status);
    this.isStopping = 'stopping' in stored.tags;
    this.events = `runs/events/${this.body.key}`;
    this.results = `runs/result/${this.body.key}/`;
  }

  toRun<Input, Output>(): Run<Input, Output> {
    const {
      id,
      thread,
      input,
      status,
      output = null,
      error = null,
      attempts,
      questions,
      worker = null,
    } = this.body;
    const { ts: updatedAt, created_at: createdAt = updatedAt } = this.stored;
    const { answers } = this;
    const run: Run = {
      id,
      thread,
      input,
      status,
      output,
      error,
      attempts,
      questions,
      answers,
      worker,
      createdAt,
      updatedAt,
    };
    return run as Run<Input, Output>;
  }

  /** Returns the operation that sets fields of this version. */
  change(fields: Fields, isStopping = false): BatchOperation {
    const lacksAuthor = this.body.answers.some(({ by }) => by === undefined);
    const isEnd = isFinal(fields.status);
    const all = { ...(lacksAuthor && { answers: this.answers }), ...fields, ...(isEnd && { questions: [] }) };
    const add = (path: string, value: unknown): JsonPatchStep => ({ op: 'add', path, value });
    const patch = Object.entries(all).map(([name, value]) => add(`/body/${name}`, value));
    patch.push(
      add('/tags', { ...tagsOf({ ...this.body, ...fields }), ...(isStopping && { stopping: 'true' }) }),
    );
    if (isEnd) patch.push(add('/ttl_seconds', this.body.retention_seconds));
    return { op: 'patch', id: this.stored.id, patch, if_match: this.stored.commit_seq };
  }

  onceKey(name: string): string {
    const digest = new Sha256();
    digest.update(new TextEncoder().encode(`${this.body.key}/${name}`));
    return digest.digest().slice(0, 32);
  }
}

export function checkedName(kind: string, name: unknown): string {
  const isText = typeof name === 'string' && /^[^\p{Cc}\p{Surrogate}]+$/u.test(name);
  if (isText && new TextEncoder().encode(name).length <= NAME_BYTES) return name;
  throw new ConfigurationError(
    `${JSON.stringify(name)} is not a valid ${kind}; use a string of 1 to ${NAME_BYTES} bytes without control characters`,
  );
}

export const runId = (id: string): string => `runs/run/${checkedName('id of a run', id)}`;
/** Also the key of the thread's lease. */
export const queueId = (thread: string): string => `runs/queue/${checkedName('thread', thread)}`;

export function newRun(id: string, thread: string, input: unknown, retentionSeconds: number): BatchOperation {
  const body: RunBody = {
    format: FORMAT,
    id,
    thread,
    key: randomId(),
    input: input ?? null,
    status: 'queued',
    attempts: 0,
    failures: 0,
    interrupted: false,
    questions: [],
    answers: [],
    retention_seconds: retentionSeconds,
  };
  return { op: 'put', id: runId(id), type: RUN, body, tags: tagsOf(body), if_none_match: '*' };
}

export function newQueue(thread: string, id: string): BatchOperation {
  const [body, tags] = [
    { thread, runs: [id] },
    { thread, ...READY.tags },
  ];
  return { op: 'put', id: queueId(thread), type: READY.type, body, tags, if_none_match: '*' };
}

export function queueState(
  thread: string,
  state: 'ready' | 'waiting',
  due: string | null = null,
): BatchOperation {
  return { op: 'patch', id: queueId(thread), patch: { tags: { state }, not_before: due } };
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

function tagsOf({ thread, status, key }: RunBody): Record<string, string> {
  return { thread, status, events: `runs/events/${key}` };
}
