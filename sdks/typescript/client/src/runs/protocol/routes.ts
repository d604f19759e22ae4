// The requests of runs; see docs/reference/runs.md.
import { type ApiError, apiError, type Problem, UnknownRouteError } from '../../errors.js';
import { randomId } from '../../ids.js';
import { leaseTimeMs } from '../../lease/clock.js';
import type { Fence } from '../../lease/fence.js';
import type { Lease, LeaseRecord } from '../../lease/lease.js';
import { type ClientParts, Namespace, objectOf, pageOf, positionOf } from '../../namespace.js';
import type { Page } from '../../pages.js';
import { traceHeaders } from '../../sharing/trace.js';
import { isTransient, type JsonAnswer } from '../../transport/sender.js';
import type { OutgoingRequest } from '../../transport/transport.js';
import { backoffMs, wait } from '../../transport/waiting.js';
import { wellFormedJson } from '../../unicode.js';
import { CONNECTION_DEFAULTS, EventConnection } from '../../watch/connection.js';
import { CLAIM_WAIT_MS } from '../../work.js';
import type { Note } from '../replay/messages.js';
import type { PoolLimits } from './request-limit.js';
import {
  checkedName,
  isPattern,
  type Run,
  type RunEvent,
  type RunMessage,
  type RunQuestion,
  type RunTimelineItem,
  type RunTrigger,
  type RunWait,
} from '../run.js';
import { attempts } from '../tenancy.js';

/** A run as the server sends it. */
export interface RunJson extends Omit<
  Run,
  'retryOf' | 'firstId' | 'takenBy' | 'trigger' | 'waitsFor' | 'createdAt' | 'updatedAt'
> {
  readonly waits_for: readonly RunWait[];
  readonly retry_of: string | null;
  /** Absent on servers of 0.4. */
  readonly taken_by?: string | null;
  readonly first_id?: string;
  readonly trigger?:
    | { readonly id: string; readonly due_at: string; readonly missed: number }
    | { readonly id: string; readonly object_id: string; readonly commit_seq: number }
    | null;
  readonly created_seq: number;
  readonly created_at: string;
  readonly updated_at: string;
}

type TimelineItemJson = Omit<RunTimelineItem, 'followsGap'> & { readonly follows_gap?: true };

/** A run that was sent, and whose current state has not been read. */
export type PendingRun = Pick<RunJson, 'id' | 'agent'> & { readonly status: 'queued' };

/** Consecutive `output` events, as lines of JSON without their offsets. */
interface PackedOutput {
  readonly lines: string;
}

/** Servers of 0.3 ignore it. */
const PREFER_PACKED = { prefer: 'output=packed' };

/** A page of the events and results of earlier attempts. */
export interface JournalPage {
  readonly events: readonly (RunEvent | PackedOutput)[];
  readonly results: readonly StoredResult[];
  readonly next: string | null;
}

/** The first and the last of consecutive events. */
export type OffsetRange = readonly [number, number];

/** A result of `once`, the error of one of its calls, the outcome of a sleep or a child, or a take. */
export interface StoredResult {
  readonly name: string;
  readonly kind?: 'error' | 'sleep' | 'child' | 'messages';
  readonly call?: string | undefined;
  /** Grows with each outcome that the server stores. */
  readonly order?: number;
  /** Absent until the function has returned, and if an error no longer counts. */
  readonly value?: unknown;
  readonly replay?: ReplayHints | undefined;
  /** A retry has discarded the result, and left only the mark that the function has started. */
  readonly discarded?: true;
}

/** The field `replay` of a result; see sdks/runs/FORMAT.md. */
export interface ReplayHints {
  readonly output?: readonly OffsetRange[];
  readonly nested?: readonly string[];
  /** The last place that another branch has reached while the function ran, and the time that this took. */
  readonly after?: string;
  readonly ms?: number;
  /** The run's notes have the order of this result, so only workers of 0.3 need `after`. */
  readonly noted?: true;
  /** The step before this one, if a timer of the handler may have overtaken it. */
  readonly follows?: StepDuration | undefined;
  /** The step is within a function of `once`. */
  readonly inner?: true;
  readonly checkpoint?: true;
  readonly tentative?: boolean;
  /** The task of a framework that has made the call. */
  readonly task?: string | undefined;
  /** The `version` of the worker, the time of the call within its attempt, and the names of the enclosing effects. */
  readonly version?: string;
  readonly called_ms?: number;
  readonly within?: readonly string[] | undefined;
  /** The paths of the bytes in the value. */
  readonly bytes?: readonly (readonly (string | number)[])[] | undefined;
  /** A retry policy has given up on this error. */
  readonly given_up?: true | undefined;
  /** Each of these is the only hint of a record without a value. */
  readonly notes?: readonly StoredNote[];
  readonly tries?: StoredTries;
  readonly causes?: { readonly run: string; readonly attempt: number; readonly calls: readonly Cause[] };
  /** By the places of the waits that have no span yet: their starts, in milliseconds since 1970. */
  readonly spans?: Readonly<Record<string, number>>;
}

/** The failed tries of the effects with one name. */
export interface StoredTries {
  readonly failed: number;
  /** The run and the number of the call that has failed last, and the value of `failed` before its first try. */
  readonly run: string;
  readonly call: string;
  readonly before: number;
  /** The delay of its next try, and the places that its tries have reached. */
  readonly seconds: number;
  readonly nested: readonly string[];
}

/** A call whose stored error has ended an attempt. */
export interface Cause {
  readonly kind: 'once' | 'child' | 'question';
  readonly name: string;
}

export interface StepDuration {
  readonly name: string;
  readonly ms: number;
}

export type StoredNote =
  | Note
  /** A replay delays this step. */
  | ({ readonly type: 'pace' } & StepDuration)
  /** The round for which one of a lane's sleeps with this name has waited. */
  | {
      readonly type: 'sleep';
      readonly lane: string;
      readonly name: string;
      readonly count: number;
      readonly round: number;
    }
  /** The next round of the calls of `receive` with this name and topic, in a step and a task. */
  | {
      readonly type: 'receive';
      readonly scope: string;
      readonly name: string;
      readonly topic?: string | undefined;
      readonly round: number;
    }
  /** The take of this round was empty, and its call has continued with another round. */
  | { readonly type: 'empty'; readonly name: string }
  /** This round has lost a race, and the next call had another timeout. */
  | { readonly type: 'outdated'; readonly name: string }
  /** The output after this offset may come from parallel branches. */
  | { readonly type: 'output'; readonly offset: number }
  /** The function that has stored the error at this place was called again, which has voided this output. */
  | { readonly type: 'discard'; readonly place: string; readonly output: readonly OffsetRange[] }
  /** A child was sent with an input that has this digest. */
  | ({ readonly type: 'child'; readonly name: string; readonly input: string } & ReplayHints)
  /** The worker has reported the error of this call, which the handler didn't read. With `renewed`, it has a new error. */
  | { readonly type: 'unread'; readonly place: string; readonly renewed?: true };

/** Questions and results among which waits may have their outcomes. */
export interface Outcomes {
  readonly questions?: readonly StoredQuestion[];
  readonly results?: readonly StoredResult[];
}

export interface StoredQuestion extends RunQuestion {
  /** Set if the id has a suffix. `repeats` counts the changes of its data in a row. */
  readonly name?: string | undefined;
  readonly repeats?: number | undefined;
  readonly timeout_seconds?: number | undefined;
  readonly until?: string;
  readonly timed_out?: true;
  /** It was opened while other branches worked, so the output before its event may be incomplete. */
  readonly early?: true;
  /** A retry has discarded its outcome. */
  readonly discarded?: true;
  readonly order?: number;
}

export interface ClaimedRun extends JournalPage {
  readonly run: RunJson;
  readonly namespace: string;
  /** Absent on servers of 0.3. */
  readonly first_id?: string | null;
  readonly key: string;
  readonly once_key: string;
  readonly restart: boolean;
  readonly unanswered: readonly StoredQuestion[];
  readonly last_wait: { readonly offset: number; readonly place?: string } | null;
  readonly trace: string | null;
  /** Absent if the server can't let handlers stay, because some node has not been upgraded. */
  readonly listener?: string;
  /** Absent until all nodes support messages. */
  readonly can_receive?: boolean;
  /** Set if the server accepts the tries of effects. */
  readonly timeline?: boolean;
  /** The run may have killed its last workers. */
  readonly suspect?: true;
  readonly lease: Lease;
  /** Absent on servers of 0.4.0, and during their upgrade. */
  readonly tenancy?: Fence;
  /** The time of a node with a test clock. */
  readonly test_clock_ms?: number;
  /** An attempt of the claim was abandoned. Its node may still withdraw the run, so the worker must decline it. */
  readonly isInDoubt: boolean;
}

export interface RunClaim {
  /** Whether the server waits for a run if it has none. */
  readonly mayWait: boolean;
  readonly takesSuspect: boolean;
  readonly owner: string;
  readonly listener: string;
  readonly limit: number;
  readonly ttlSeconds: number;
  readonly maxAttempts: number | undefined;
  readonly retryDelayMs: number | undefined;
  /** `null` stands for the runs without an agent. */
  readonly agents: readonly (string | null)[];
  readonly timeoutSeconds: number | undefined;
}

/** An object that a worker of a pool may have to read. */
export interface ChangedObject {
  readonly namespace: string;
  readonly id: string;
}

/** See docs/reference/run-workers.md. */
export interface News {
  readonly cursor: string;
  readonly objects: readonly ChangedObject[];
  readonly missed: boolean;
  readonly elsewhere: readonly string[];
}

/** The result of one report: the status 200, or an error. */
export type Reported = Problem & {
  readonly stopping?: boolean;
  readonly held_back?: boolean;
  readonly messages?: RunMessage[];
  readonly test_clock_ms?: number;
};

type Sending = Partial<
  Pick<OutgoingRequest, 'headers' | 'waitMs' | 'onTimeout' | 'onRetry' | 'prefersLeader'>
> & {
  readonly signal?: AbortSignal | undefined;
};

const WAIT_SECONDS = CLAIM_WAIT_MS / 1_000;
/** The worker may soon have room for the next suspect, which only another claim can announce. */
const WAIT_BESIDE_SUSPECT_SECONDS = 1;
/** A request for news names the namespaces at its start, so a later one is checked for a move after this time. */
const NEWS_WAIT_SECONDS = 5;
const MAX_RECONNECT_MS = 10_000;

export function triggerOf({ trigger }: RunJson): RunTrigger | null {
  if (!trigger) return null;
  return 'object_id' in trigger
    ? { id: trigger.id, objectId: trigger.object_id, commitSeq: trigger.commit_seq }
    : { id: trigger.id, dueAt: trigger.due_at, missed: trigger.missed };
}

/** Servers of 0.3 omit the namespace, which is then that of the request. */
export function runOf<Input, Output>(json: RunJson, requested: string): Run<Input, Output> {
  const {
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
    agent,
    parent,
    metadata,
    namespace = requested,
    continues = null,
    successor = null,
    topic = null,
  } = json;
  const renamed = {
    retryOf: json.retry_of,
    firstId: json.first_id ?? null,
    takenBy: json.taken_by ?? null,
    trigger: triggerOf(json),
    waitsFor: json.waits_for,
    createdAt: json.created_at,
    updatedAt: json.updated_at,
  };
  return {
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
    agent,
    parent,
    metadata,
    namespace,
    continues,
    successor,
    topic,
    ...renamed,
  } as Run<Input, Output>;
}

/** Paths below `/v1/stream/` belong to streams. */
export const namespacePath = (ns: string): string =>
  `/v1/${ns === 'stream' ? '%73tream' : encodeURIComponent(ns)}`;
const pathOf = (id: string): string => `/${encodeURIComponent(checkedName('id of a run', id))}`;
const once = (): Sending => ({ headers: { 'idempotency-key': randomId() } });

export class RunRoutes {
  private readonly root: string;

  constructor(
    private readonly client: ClientParts,
    readonly ns: Namespace,
    private readonly limits?: PoolLimits,
  ) {
    this.root = `${namespacePath(ns.name)}/runs`;
  }

  get isPool(): boolean {
    return isPattern(this.ns.name);
  }

  limitedBy(limits: PoolLimits): RunRoutes {
    return new RunRoutes(this.client, this.ns, limits);
  }

  /** Returns the routes of a claimed run's namespace. */
  within(namespace: string): RunRoutes {
    return this.isPool
      ? new RunRoutes(this.client, new Namespace(this.client, namespace), this.limits)
      : this;
  }

  send(body: object, fence: Record<string, string>): Promise<RunJson> {
    const headers = { ...fence, ...traceHeaders() };
    // Its id makes a send safe to repeat at an endpoint, as the sequence numbers do for reports.
    return this.object('POST', '', body, { headers, prefersLeader: true });
  }

  get(id: string): Promise<RunJson> {
    return this.object('GET', pathOf(id));
  }

  async list(search: Record<string, string>): Promise<Page<RunJson>> {
    return pageOf(await this.request('GET', `?${new URLSearchParams(search).toString()}`));
  }

  async timeline(id: string): Promise<RunTimelineItem[]> {
    const { items } = pageOf<TimelineItemJson>(await this.request('GET', `${pathOf(id)}/timeline`));
    return items.map(({ follows_gap: followsGap, ...item }) => (followsGap ? { followsGap, ...item } : item));
  }

  answer(id: string, question: string, value: unknown): Promise<RunJson> {
    return this.object('POST', `${pathOf(id)}/answers`, { question, value }, once());
  }

  stop(id: string): Promise<RunJson> {
    return this.object('POST', `${pathOf(id)}/stop`, {});
  }

  retry(id: string, fromStep: string | undefined): Promise<RunJson> {
    return this.object('POST', `${pathOf(id)}/retry`, { from_step: fromStep });
  }

  async terminate(thread: string, signal: AbortSignal | undefined): Promise<void> {
    await this.object('POST', '/terminate', { thread }, { ...once(), signal });
  }

  /** Returns a run when it is waiting or finished. Continues after an outage. */
  async paused(known: PendingRun | RunJson, signal: AbortSignal | undefined): Promise<RunJson> {
    const path = `${pathOf(known.id)}?wait_seconds=${WAIT_SECONDS}`;
    let run = known;
    for (let failures = 0; run.status === 'queued' || run.status === 'running';) {
      try {
        run = await this.object('GET', path, undefined, { waitMs: CLAIM_WAIT_MS, signal });
        failures = 0;
      } catch (error) {
        await this.pause(error, ++failures, signal);
      }
    }
    return run;
  }

  /** Once a connection was open, it continues after an outage. */
  async *events(id: string, after: number, signal: AbortSignal): AsyncGenerator<RunEvent, void, undefined> {
    let last = `${after}`;
    for (let failures = 0, hasOpened = false; ;) {
      const connection = new EventConnection(this.client.sender, signal, CONNECTION_DEFAULTS);
      try {
        await connection
          .open({ method: 'GET', path: `${this.root}${pathOf(id)}/events?after=${last}`, headers: {} })
          .catch((error: unknown) => explainOldServer(error, 'runs'));
        if (connection.isEmpty) return;
        [failures, hasOpened] = [0, true];
        for (let frames = await connection.read(); frames; frames = await connection.read()) {
          for (const frame of frames) {
            const event = connection.parsed(frame) as unknown as RunEvent;
            last = frame.id ?? last;
            yield event;
            if (event.type === 'end') return;
          }
        }
        await this.pause(undefined, 1, signal);
      } catch (error) {
        if (!hasOpened) throw error;
        connection.avoidNode();
        await this.pause(error, ++failures, signal);
      } finally {
        connection.close();
      }
    }
  }

  async claim(
    {
      owner,
      listener,
      limit,
      ttlSeconds,
      maxAttempts,
      retryDelayMs,
      agents,
      timeoutSeconds,
      mayWait,
      takesSuspect,
    }: RunClaim,
    {
      onResponse,
      ...options
    }: Pick<Sending, 'signal' | 'onRetry'> & { readonly onResponse: (warning: ApiError | undefined) => void },
  ): Promise<readonly ClaimedRun[]> {
    const retries = { max_attempts: maxAttempts, retry_delay_ms: retryDelayMs && Math.ceil(retryDelayMs) };
    const body = wellFormedJson({
      owner,
      limit,
      ttl: ttlSeconds,
      wait_seconds: mayWait ? (takesSuspect ? WAIT_SECONDS : WAIT_BESIDE_SUSPECT_SECONDS) : 0,
      // Servers of 0.3 refuse the field `agents`.
      ...(agents.length === 1 ? { agent: agents[0] ?? undefined } : { agents }),
      timeout_seconds: timeoutSeconds,
      ...retries,
    });
    const requestedMs = leaseTimeMs();
    let isInDoubt = false;
    const answer = await this.request('POST', '/claim', body, {
      // A pool's claim has no idempotency record, so a retry never returns the runs of an abandoned attempt.
      headers: {
        ...(!this.isPool && once().headers),
        'run-listener': listener,
        'run-suspects': takesSuspect ? '1' : '0',
        'run-wakes': '1',
        ...PREFER_PACKED,
      },
      waitMs: CLAIM_WAIT_MS,
      onTimeout: () => (isInDoubt = !this.isPool),
      ...options,
    });
    const warning = answer.headers.get('run-warning');
    onResponse(warning === null ? undefined : apiError({ status: 503, code: 'not_ready', detail: warning }));
    const claimed =
      answer.json === undefined
        ? []
        : pageOf<Omit<ClaimedRun, 'lease'> & { readonly lease: LeaseRecord }>(answer).items;
    return claimed.map((one) => {
      const { ns } = this.within(one.run.namespace ?? this.ns.name);
      const lease = ns.claimedLease(one.lease, ttlSeconds, requestedMs, this.limits?.renewals);
      attempts().endpoints.set(lease, this.client.sender.endpoints);
      return { ...one, namespace: ns.name, isInDoubt, lease };
    });
  }

  news(
    request: {
      readonly listener: string;
      readonly cursor: string | undefined;
      readonly namespaces: readonly string[];
    },
    options: Pick<Sending, 'signal' | 'onRetry'>,
  ): Promise<News> {
    const body = { wait_seconds: NEWS_WAIT_SECONDS, ...request };
    return this.object('POST', '/news', body, { waitMs: NEWS_WAIT_SECONDS * 1_000, ...options });
  }

  journal(id: string, cursor: string): Promise<JournalPage> {
    const path = `${pathOf(id)}/journal?cursor=${encodeURIComponent(cursor)}`;
    return this.limited(() => this.object('GET', path, undefined, { headers: PREFER_PACKED }));
  }

  /** Also true if the queue can't be read, because a take works without that, and reports its own errors. */
  async hasQueuedRuns({ id, thread }: Pick<Run, 'id' | 'thread'>): Promise<boolean> {
    const read = (): Promise<{ readonly body: unknown }> =>
      this.ns.get(`runs/queue/${thread}`, { consistency: 'linearizable' });
    const queue = await this.limited(read).catch(() => undefined);
    return !queue || (queue.body as { readonly runs: readonly string[] }).runs.some((other) => other !== id);
  }

  /** `reports` are JSON texts. */
  async report(reports: readonly string[]): Promise<readonly Reported[]> {
    const body = `{"reports":[${reports.join(',')}]}`;
    return pageOf<Reported>(
      await this.limited(() => this.request('POST', '/reports', body, { prefersLeader: true })),
    ).items;
  }

  parse(json: string): unknown {
    return this.client.sender.parseJson(json);
  }

  /** Waits before the next attempt. Throws an error that another attempt would get, too. */
  async pause(error: unknown, failures: number, signal: AbortSignal | undefined): Promise<void> {
    if (error !== undefined && (signal?.aborted || !isTransient(error))) throw error as Error;
    await wait(backoffMs(failures, { ...this.client.retry, maxDelayMs: MAX_RECONNECT_MS }), signal);
  }

  private limited<Result>(request: () => Promise<Result>): Promise<Result> {
    return this.limits ? this.limits.progress.run(request) : request();
  }

  private async object<Result>(
    method: string,
    path: string,
    body?: object,
    options?: Sending,
  ): Promise<Result> {
    return objectOf<Result>((await this.request(method, path, body && wellFormedJson(body), options)).json);
  }

  private async request(
    method: string,
    path: string,
    body?: string,
    { signal, headers, ...options }: Sending = {},
  ): Promise<JsonAnswer> {
    const { sender, session } = this.client;
    const all = { ...headers, ...(body !== undefined && { 'content-type': 'application/json' }) };
    const response = await sender
      .send({ method, path: this.root + path, headers: all, body, ...options }, { signal })
      .catch((error: unknown) => explainOldServer(error, this.isPool ? 'pools' : featureOf(path)));
    const position = session && positionOf(response);
    if (position !== undefined) session?.saw(this.ns.name, position);
    return response;
  }
}

const MISSING_FEATURES = {
  runs: 'this server has no routes for runs; upgrade the server before the SDK, or use the SDK of version 0.2',
  pools: 'this server has no pools; upgrade it, or name a namespace instead of a pattern',
  retry: "this server can't continue failed runs; upgrade it, or send a run with retryOf",
  triggers: 'this server has no triggers; upgrade it',
  timeline: 'this server has no timelines; upgrade it',
};

const featureOf = (path: string): keyof typeof MISSING_FEATURES =>
  (['retry', 'timeline'] as const).find((feature) => path.endsWith(`/${feature}`)) ?? 'runs';

export function explainOldServer(error: unknown, feature: keyof typeof MISSING_FEATURES): never {
  if (!(error instanceof UnknownRouteError) || error.code !== 'unknown_route') throw error;
  throw new UnknownRouteError({ ...error.problem, detail: MISSING_FEATURES[feature] });
}
