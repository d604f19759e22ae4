// Sends the events, results and ends of a worker's runs in one namespace in shared requests.
import { ApiError, apiError } from '../../errors.js';
import { isTransient } from '../../transport/sender.js';
import { wellFormedJson } from '../../unicode.js';
import { RunClock } from './clock.js';
import type { ClaimedRun, Reported, RunRoutes, StoredQuestion, StoredResult } from './routes.js';
import { TryLog } from './try-log.js';
import type { OutputEvent, RunEvent, RunMessage } from '../run.js';

export type Message = Pick<OutputEvent, 'data' | 'step'> & { readonly type: RunEvent['type'] };

export type AttemptEnd =
  | { readonly type: 'done'; readonly output: unknown; readonly unread?: readonly string[] }
  | {
      readonly type: 'wait';
      readonly questions: readonly Partial<StoredQuestion>[];
      readonly sleeps: readonly string[];
      readonly children: readonly string[];
      readonly offset: number;
      readonly place: string | undefined;
      readonly each_answer?: true;
    }
  | { readonly type: 'retry' | 'fail'; readonly error: string; readonly delay_seconds?: number | undefined }
  | { readonly type: 'hand_over' | 'decline'; readonly delay_seconds?: number | undefined };

/** The state of a handler that stays in memory. */
export interface StayReport {
  readonly idle: boolean;
  readonly questions: readonly Partial<StoredQuestion>[];
  readonly offset?: number;
  readonly place?: string | undefined;
}

/** Selects the messages for a result with this name. */
export interface Take {
  readonly name: string;
  readonly topic: string | undefined;
}

export type WaitStart =
  | (Take & { readonly type: 'receive'; readonly seconds: number | undefined })
  | { readonly type: 'sleep'; readonly name: string; readonly seconds: number }
  | { readonly type: 'close_sleep'; readonly name: string }
  | { readonly type: 'child'; readonly name: string; readonly input: unknown };

/** The longest time that output waits for other output, if no handler waits for it. */
const LINGER_MS = 35;
/** With three bytes for each character, a request still fits into the server's allowance, whatever its limit is. */
const REQUEST_CHARACTERS = 65_536;
const REPORT_CHARACTERS = 400;
/** The server also limits the number of starts in a request. */
const START_CHARACTERS = 256;
const REQUESTS_IN_FLIGHT = 4;
/** Above this size of a run's unsent output, `emit` waits even with `wait: false`. */
const BUFFER_CHARACTERS = 1_048_576;
const CUT_OFF = 'the attempt has ended before this function';

export const isOverQuota = (error: unknown): boolean =>
  error instanceof ApiError && error.code === 'quota_exceeded';

/** Whether the server has refused a value, for its size or form or because of a quota. */
export const isRefusedContent = (error: unknown): error is ApiError =>
  error instanceof ApiError && (error.status === 400 || error.status === 413 || isOverQuota(error));

interface Item {
  readonly field: 'events' | 'results' | 'starts' | 'progress' | 'take' | 'stay' | 'end' | 'tries';
  readonly json: string;
  /** It must not be stored behind a gap in the output. */
  readonly needsOutput: boolean;
  readonly isAwaited: boolean;
  readonly onResponse?: (response: Reported) => void;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** Stands for a report that has only tries. */
const ONLY_TRIES: Item = {
  field: 'tries',
  json: '',
  needsOutput: false,
  isAwaited: true,
  resolve: () => undefined,
  reject: () => undefined,
};

/** The items of one attempt. At most one report is in flight, so they are committed in order. */
export class Reports {
  isUrgent = false;
  /** The number of the next items that are sent one by one, to find the one that the server has refused. */
  suspects = 0;
  /** Whether `max_running` has kept the run idle at its last `stay`. */
  isHeldBack = false;
  readonly clock: RunClock;
  readonly tries: TryLog;
  private readonly waiting: Item[] = [];
  private waitingCharacters = 0;
  private sent: readonly Item[] = [];
  private seq = 0;
  private last: Promise<unknown> | undefined;
  /** The refusal of output that no one waits for, and the error after which nothing more is sent. */
  private gap: Error | undefined;
  private failure: Error | undefined;

  constructor(
    private readonly outbox: Outbox,
    readonly claimed: ClaimedRun,
    private readonly interrupt: (reason: 'stopped' | 'lost') => void,
  ) {
    this.clock = new RunClock(claimed.test_clock_ms);
    this.tries = new TryLog(claimed.timeline === true);
  }

  get isReady(): boolean {
    return this.sent.length === 0 && this.waiting.length > 0;
  }

  get isBusy(): boolean {
    return this.sent.length + this.waiting.length > 0;
  }

  get hasRoom(): boolean {
    return this.waitingCharacters <= BUFFER_CHARACTERS;
  }

  get hasGap(): boolean {
    return this.gap !== undefined;
  }

  /** Throws the error of earlier output that no one has waited for. */
  throwIfIncomplete(): void {
    if (this.gap !== undefined) throw this.gap;
  }

  /** The first output goes at once, because a user waits for it. */
  event(json: string, isAwaited: boolean): Promise<void> {
    const isUrgent = isAwaited || this.last === undefined || !this.hasRoom;
    return this.add({ field: 'events', json, needsOutput: true, isAwaited }, isUrgent);
  }

  result({ name, call, value, replay }: StoredResult): Promise<void> {
    const json = wellFormedJson({ name, call, value, replay });
    return this.add({ field: 'results', json, needsOutput: false, isAwaited: true });
  }

  start(start: WaitStart): Promise<void> {
    const json = wellFormedJson(start).padEnd(START_CHARACTERS);
    return this.add({ field: 'starts', json, needsOutput: false, isAwaited: true });
  }

  async takeMessages(take: Take): Promise<RunMessage[]> {
    let messages: RunMessage[] = [];
    const onResponse = (response: Reported): void => void (messages = response.messages ?? []);
    const json = wellFormedJson(take);
    await this.add({ field: 'take', json, needsOutput: false, isAwaited: true, onResponse });
    return messages;
  }

  stay(stay: StayReport): Promise<void> {
    return this.add({ field: 'stay', json: wellFormedJson(stay), needsOutput: true, isAwaited: true });
  }

  progress(): void {
    void this.add({ field: 'progress', json: 'true', needsOutput: false, isAwaited: true });
  }

  /** Returns a value as the server would return it. */
  asStored<Value extends object>(value: Value): Value {
    return this.parse(wellFormedJson(value)) as Value;
  }

  parse(json: string): unknown {
    return this.outbox.routes.parse(json);
  }

  end(end: AttemptEnd): Promise<void> {
    const needsOutput = end.type === 'done' || end.type === 'wait';
    this.tries.endAll(end.type === 'wait' ? undefined : CUT_OFF);
    return this.add({ field: 'end', json: wellFormedJson(end), needsOutput, isAwaited: true });
  }

  async flush(): Promise<void> {
    if (this.waiting.length > 0) this.outbox.schedule(this, true);
    await this.last;
    this.throwIfIncomplete();
  }

  /** Returns the next report; `undefined` if its first item needs more room. */
  take(room: number, mustFit: boolean): string | undefined {
    const tries = this.tries.take();
    // The server lists a result without a try, and no report follows an end. So no item may overtake a try.
    if (this.tries.hasRest && this.waiting[0] !== ONLY_TRIES) this.waiting.unshift(ONLY_TRIES);
    // The tries of a request's first report need no room, so they never split it.
    const itemRoom = mustFit ? room - tries.length : room;
    let [count, characters] = [0, 0];
    for (const { field, json } of this.suspects > 0 ? this.waiting.slice(0, 1) : this.waiting) {
      if (characters + json.length > itemRoom && (count > 0 || mustFit)) break;
      [count, characters] = [count + 1, characters + json.length];
      // The server applies it last, and appends the events of its questions.
      if (field === 'stay') break;
      // A report has at most one take, and no end with it.
      if (field === 'take') break;
      if (field === 'tries') break;
    }
    if (count === 0) return undefined;
    const sent = (this.sent = this.waiting.splice(0, count));
    this.waitingCharacters -= characters;
    this.isUrgent &&= this.waiting.length > 0;
    const joined = (name: Item['field']): string =>
      sent.flatMap(({ field, json }) => (field === name ? json : [])).join(',');
    const { run, lease } = this.claimed;
    const head = `"run":${JSON.stringify(run.id)},"token":${lease.token},"seq":${this.seq}`;
    const lists = (['events', 'results', 'starts'] as const).map(
      (name) => joined(name) && `"${name}":[${joined(name)}]`,
    );
    const values = (['progress', 'take', 'stay', 'end'] as const).map(
      (name) => joined(name) && `"${name}":${joined(name)}`,
    );
    return `{${[head, tries, ...lists, ...values].filter(Boolean).join(',')}}`;
  }

  accepted(response: Reported): void {
    const { stopping, held_back: isHeldBack = false } = response;
    this.clock.follow(response.test_clock_ms);
    if (this.sent.some(({ field }) => field === 'stay')) this.isHeldBack = isHeldBack;
    this.seq += 1;
    this.tries.accepted();
    for (const { onResponse, resolve } of this.settled()) {
      onResponse?.(response);
      resolve();
    }
    if (stopping) this.interrupt('stopped');
  }

  /** `isCertain`: the error belongs to this report, and not to another one of its request. */
  refused(error: unknown, isCertain: boolean): void {
    const items = this.settled();
    const [only] = items;
    if (!isRefusedContent(error)) {
      this.failure = error as Error;
      this.reject([...items, ...this.waiting.splice(0)], error);
      this.interrupt('lost');
    } else if (only === ONLY_TRIES && isCertain) {
      this.tries.drop();
    } else if (only && items.length === 1 && isCertain && !this.tries.withhold()) {
      this.reject(items, error);
    } else {
      this.waiting.unshift(...items);
      this.waitingCharacters += charactersOf(items);
      [this.suspects, this.isUrgent] = [items.length, true];
    }
  }

  private settled(): readonly Item[] {
    const { sent } = this;
    this.sent = [];
    this.suspects = Math.max(0, this.suspects - 1);
    return sent;
  }

  private reject(items: readonly Item[], error: unknown): void {
    for (const { reject } of items) reject(error);
    if (items.every(({ isAwaited }) => isAwaited)) return;
    this.gap = error as Error;
    for (const item of this.waiting.splice(0)) {
      if (item.needsOutput) item.reject(error);
      else this.waiting.push(item);
    }
    this.waitingCharacters = charactersOf(this.waiting);
  }

  private add(item: Omit<Item, 'resolve' | 'reject'>, isUrgent = true): Promise<void> {
    const stored = new Promise<void>((resolve, reject) => {
      const error = this.failure ?? (item.needsOutput ? this.gap : undefined);
      if (error !== undefined) return reject(error);
      this.waiting.push({ ...item, resolve, reject });
      this.waitingCharacters += item.json.length;
      this.outbox.schedule(this, isUrgent);
    });
    this.last = stored.catch(() => undefined);
    return stored;
  }
}

const charactersOf = (items: readonly Item[]): number =>
  items.reduce((sum, { json }) => sum + json.length, 0);

export class Outbox {
  /** The attempts with items that are not sent yet, in the order of their turns. */
  private readonly pending = new Set<Reports>();
  private requests = 0;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private isScheduled = false;

  /** After `ending` is aborted, a failed request is not repeated. */
  constructor(
    readonly routes: RunRoutes,
    private readonly ending: AbortSignal,
  ) {}

  schedule(reports: Reports, isUrgent: boolean): void {
    this.pending.add(reports);
    reports.isUrgent ||= isUrgent;
    if (!isUrgent) {
      this.timer ??= setTimeout(() => this.onLingered(), LINGER_MS);
    } else if (!this.isScheduled) {
      // The calls of one moment share a request.
      this.isScheduled = true;
      queueMicrotask(() => this.sendUrgent());
    }
  }

  private onLingered(): void {
    this.timer = undefined;
    for (const reports of this.pending) reports.isUrgent = true;
    this.sendUrgent();
  }

  private sendUrgent(): void {
    this.isScheduled = false;
    while (
      this.requests < REQUESTS_IN_FLIGHT &&
      [...this.pending].some((one) => one.isReady && one.isUrgent)
    ) {
      this.requests += 1;
      void this.send(this.take()).finally(() => {
        this.requests -= 1;
        this.sendUrgent();
      });
    }
  }

  /** Takes the reports of one request. Output that could still wait goes with them. */
  private take(): ReadonlyMap<Reports, string> {
    const taken = new Map<Reports, string>();
    let room = REQUEST_CHARACTERS;
    for (const reports of [...this.pending]) {
      const isAlone = reports.suspects > 0;
      const json =
        reports.isReady && !(isAlone && taken.size > 0) ? reports.take(room, taken.size > 0) : undefined;
      if (json === undefined) continue;
      taken.set(reports, json);
      this.pending.delete(reports);
      room -= Math.max(json.length, REPORT_CHARACTERS);
      if (isAlone || room <= 0) break;
    }
    return taken;
  }

  private async send(taken: ReadonlyMap<Reports, string>): Promise<void> {
    const all = [...taken.keys()];
    try {
      const results = await this.deliver(taken);
      for (const [at, reports] of all.entries()) {
        const result = results[at] as Reported;
        if (result.status === 200) reports.accepted(result);
        else reports.refused(apiError(result), true);
      }
    } catch (error) {
      for (const reports of all) reports.refused(error, all.length === 1);
    }
    for (const reports of all) {
      if (reports.isReady) this.schedule(reports, false);
      else this.pending.delete(reports);
    }
  }

  /** The outcome of a failed request is unknown, so it is repeated unchanged while one of its runs has its lease. */
  private async deliver(taken: ReadonlyMap<Reports, string>): Promise<readonly Reported[]> {
    for (let failures = 1; ; failures++) {
      try {
        return await this.routes.report([...taken.values()]);
      } catch (error) {
        if (!isTransient(error) || ![...taken.keys()].some(({ claimed }) => claimed.lease.isHeld))
          throw error;
        await this.routes.pause(error, Math.min(failures, 4), this.ending);
      }
    }
  }
}
