// The object of a run; see sdks/runs/FORMAT.md. Clients can write it directly, so no field is trusted.
import { decodeUtf8, utf8Length } from '#codec';
import {
  type DiscardPlan,
  LIMITS,
  type NewRun,
  type PutOperation,
  RUN_IDS,
  RUN_STATUSES,
  RUN_TYPES,
  type RunStatus,
  type Tags,
  UNFINISHED_STATUSES,
  WAKE_TAGS,
  wakingAgent,
} from '#contracts';
import { memberAt } from '../json/json-spans';
import { parseTime, ttlError } from '../objects/object-rules';
import { NEWEST_RULES, Rules } from '../rows/rules-row';
import { RunFields } from './run-fields';
import { LAST_MS, readStay, type Stay } from './stored-stay';

const FORMAT = 1;
const BODY_MEMBER = ',"body":';
const LATER_FIELDS = ['later_worker', 'once_key', 'agent', 'metadata', 'timeout_ms', 'parent'];
const KEY = /^[0-9a-f]{32}$/;
const CONTROL_OR_SURROGATE = /[\p{Cc}\p{Surrogate}]/u;

export interface Question {
  readonly id: string;
  readonly data?: unknown;
  /** The time at which it times out. */
  readonly until?: string | undefined;
  readonly timed_out?: true | undefined;
  readonly order?: number | undefined;
  /** Its event doesn't mark the output before it as valid. */
  readonly early?: true | undefined;
  /** A retry has discarded its outcome, so it gets new data and a new event when it is asked again. */
  readonly discarded?: true | undefined;
}

/** A sleep that is not over; `id` is its name. */
export interface Sleep extends Pick<Question, 'id' | 'until'> {
  /** It also ends when a message with `topic` is queued behind its run. */
  readonly receives?: true | undefined;
  readonly topic?: string | undefined;
}

export interface Answer extends Question {
  readonly value?: unknown;
  readonly by: string | null;
}

/** A failed child or a timed-out question; `id` is its name. See `setbacks.ts`. */
export interface Setback {
  readonly id: string;
  readonly type: 'child' | 'question';
  /** The id of the child. */
  readonly run?: string;
  /** Whether the handler has got the outcome, according to the notes. Absent until the worker stores notes. */
  readonly state?: 'delivered' | 'undelivered';
}

/** A child that a successor continues; `id` is its name, and `run` the last run of its chain. */
export interface KeptChild {
  readonly id: string;
  readonly run: string;
}

/** A number that belongs to a question or a child; `id` is its name. */
export interface Numbered {
  readonly id: string;
  readonly number: number;
}

export interface QuestionTimeout {
  readonly id: string;
  readonly ms: number;
}

/** The field `trigger` of a run. */
export type StoredFiring = Readonly<
  Partial<Record<'id' | 'due_at' | 'missed' | 'object_id' | 'commit_seq', unknown>>
>;

/** The fields that transitions set, with their stored names. */
export interface RunChanges {
  readonly status?: RunStatus;
  readonly attempts?: number;
  readonly failures?: number;
  readonly interrupted?: boolean;
  readonly restart?: boolean;
  readonly questions?: readonly Question[];
  readonly answers?: readonly Answer[];
  readonly error?: string | null;
  readonly worker?: string;
  readonly max_attempts?: number;
  readonly retry_delay_ms?: number;
  readonly past_failures?: number;
  readonly later_worker?: true;
  readonly unanswered?: readonly Question[];
  readonly sleeps?: readonly Sleep[];
  readonly children?: readonly string[];
  readonly lineage?: string;
  readonly descendants?: number;
  readonly paused?: boolean;
  readonly early_wakes?: number;
  readonly last_wait?: { readonly offset: number; readonly place: string | undefined };
  readonly stay?: Stay;
  readonly worked_ms?: number;
  readonly parent?: string;
  readonly root?: string;
  readonly setbacks?: readonly Setback[];
  readonly question_timeouts?: readonly QuestionTimeout[];
  readonly kept?: true;
  readonly kept_children?: readonly KeptChild[];
  readonly called_children?: readonly string[];
  readonly open_questions?: readonly Question[];
  readonly events_end?: number | undefined;
  readonly successor?: string;
  readonly continues?: string;
  readonly first_id?: string;
  readonly deaths?: number;
  readonly suspect?: true;
  readonly permit?: string;
  readonly postponements?: number;
  readonly has_marks?: true;
  readonly answer_orders?: readonly Numbered[];
  readonly child_rounds?: readonly Numbered[];
  readonly discarded?: DiscardPlan;
  readonly taken_by?: string;
  readonly wakes?: true;
  readonly trigger?: StoredFiring;
  /** These two change only while firings join a run. */
  readonly agent?: string | undefined;
  readonly once_key?: string;
  readonly start_at?: Time;
  readonly wake_at?: Time;
  readonly retry_at?: Time;
  readonly running_at?: Time;
  readonly timeout_at?: Time;
}

/** RFC 3339. */
type Time = string | null;
type TimeField = keyof RunChanges & `${string}_at`;
/** The fields that are set once, when a run is created. */
type FixedField = 'parent_name' | 'round' | 'depth' | 'timeout_ms' | 'trace' | 'topic' | 'by' | 'firing';

export const timeText = (ms: number): string => new Date(Math.min(ms, LAST_MS)).toISOString();
export const untilMs = ({ until }: Sleep): number => parseTime(until) ?? Infinity;

/** Whether a text can be the id of a run, a question or a result, or a thread, which is also the value of a tag. */
export function isRunName(name: unknown): name is string {
  return (
    typeof name === 'string' &&
    name !== '' &&
    utf8Length(name) <= LIMITS.tagBytes &&
    !CONTROL_OR_SURROGATE.test(name)
  );
}

export const isUnfinished = (status: unknown): boolean => UNFINISHED_STATUSES.some((one) => one === status);

/** Whether an item of a list of questions, answers or sleeps is well-formed. */
export function isEntry(item: unknown): item is Question {
  return typeof (item as Question | null)?.id === 'string';
}

const isKeptChild = (item: unknown): item is KeptChild => isEntry(item) && isRunName((item as KeptChild).run);

const isNumbered = (item: unknown): item is Numbered =>
  isEntry(item) && Number.isSafeInteger((item as Numbered).number);

export function isQuestionTimeout(item: unknown): item is QuestionTimeout {
  return (
    isEntry(item) && Number.isSafeInteger((item as QuestionTimeout).ms) && (item as QuestionTimeout).ms >= 0
  );
}

/** One version of a run. */
export class StoredRun {
  private constructor(
    readonly id: string,
    readonly fields: RunFields,
    /** A client has stopped the run while it had a worker. */
    readonly isStopping: boolean,
    /** Older rules treat the fields of later ones like any unknown field. */
    private readonly rules: number = NEWEST_RULES,
    /** The members of the stored object, except for its body. Empty for a version that is not stored yet. */
    readonly meta: Readonly<Record<string, unknown>> = {},
  ) {}

  static create(id: string, fields: Readonly<Record<string, unknown>>, given: NewRun): StoredRun {
    const { inputJson, metadataJson, agent, timeoutMs } = given;
    const counts = { attempts: 0, failures: 0, interrupted: false, restart: false };
    const all = { format: FORMAT, id, ...fields, agent, timeout_ms: timeoutMs, status: 'queued', ...counts };
    const run = new StoredRun(id, RunFields.EMPTY, false)
      .with({ ...all, questions: [], answers: [] } as RunChanges)
      .withJson('input', inputJson);
    return metadataJson === undefined ? run : run.withJson('metadata', metadataJson);
  }

  /** Returns `undefined` unless the object is a run of this format. */
  static parse(
    json: Uint8Array,
    { rules = NEWEST_RULES }: { readonly rules?: number } = {},
  ): StoredRun | undefined {
    const bodyStart = memberAt(json, 0, 'body');
    if (bodyStart === undefined) return undefined;
    const { fields, end } = RunFields.at(json, bodyStart);
    const withoutBody = decodeUtf8(json, 0, bodyStart - BODY_MEMBER.length) + decodeUtf8(json, end);
    const meta = JSON.parse(withoutBody) as Record<string, unknown>;
    const {
      id = '',
      type,
      tags = {},
      by = null,
    } = meta as { id?: string; type?: string; tags?: Tags; by?: string };
    const isStopping = Object.hasOwn(tags, 'stopping');
    const run = new StoredRun(id.slice(RUN_IDS.run.length), fields, isStopping, rules, meta);
    const key = run.value('key');
    const hasNames = id.startsWith(RUN_IDS.run) && isRunName(run.id) && isRunName(run.thread);
    const hasFormat =
      type === RUN_TYPES.run && run.value('format') === FORMAT && RUN_STATUSES.includes(run.status);
    if (!hasNames || !hasFormat || typeof key !== 'string' || !KEY.test(key)) return undefined;
    if (fields.get('answers') === '[]') return run;
    // An SDK of 0.2 leaves it to the next write to copy the author.
    const answers = run.answers.map((one) => ('by' in (one as Question) ? one : { ...one, by }));
    return new StoredRun(run.id, run.fields.with({ answers }), isStopping, rules, meta);
  }

  /** The rules of 0.4 have `stay` and the fields of retries. */
  get hasStayRules(): boolean {
    return this.rules >= Rules.budget;
  }

  get hasErrorRules(): boolean {
    return this.rules >= Rules.runErrors;
  }

  /** Only of a stored version. */
  get namespace(): string {
    return this.meta['ns'] as string;
  }

  get thread(): string {
    return this.value('thread') as string;
  }

  get key(): string {
    return this.value('key') as string;
  }

  /** The key from which the idempotency keys of `once` are derived. */
  get onceKey(): string {
    const key = this.value('once_key');
    return typeof key === 'string' ? key : this.key;
  }

  get status(): RunStatus {
    return this.value('status') as RunStatus;
  }

  get isFinished(): boolean {
    return !isUnfinished(this.status);
  }

  get questions(): readonly Question[] {
    return this.fields.items('questions', isEntry);
  }

  get answers(): readonly Answer[] {
    return this.fields.items('answers', isEntry) as readonly Answer[];
  }

  /** The questions that have timed out, or that a later attempt has not asked again. */
  get unanswered(): readonly Question[] {
    return this.fields.items('unanswered', isEntry);
  }

  get sleeps(): readonly Sleep[] {
    return this.fields.items('sleeps', isEntry);
  }

  /** The names of its unfinished children. */
  get children(): readonly string[] {
    return this.fields.items('children', isRunName);
  }

  get setbacks(): readonly Setback[] {
    return this.hasStayRules ? (this.fields.items('setbacks', isEntry) as readonly Setback[]) : [];
  }

  get keptChildren(): readonly KeptChild[] {
    return this.hasStayRules ? this.fields.items('kept_children', isKeptChild) : [];
  }

  /** The names of the kept children that its handler has called, and that have not continued yet. */
  get calledChildren(): readonly string[] {
    return this.hasStayRules ? this.fields.items('called_children', isRunName) : [];
  }

  /** The orders of the answers that have none of their own. */
  get answerOrders(): readonly Numbered[] {
    return this.fields.items('answer_orders', isNumbered);
  }

  /** For each child that retries have started over, how often they have. */
  get childRounds(): readonly Numbered[] {
    return this.hasErrorRules ? this.fields.items('child_rounds', isNumbered) : [];
  }

  /** Set once a retry has begun to discard its outcomes. */
  get discarded(): DiscardPlan | undefined {
    const { step, order, questions, children } = Object(this.value('discarded')) as Partial<DiscardPlan>;
    if (!this.hasErrorRules || !isRunName(step) || typeof order !== 'number') return undefined;
    return {
      step,
      order,
      questions: Array.isArray(questions) ? questions.filter(isRunName) : [],
      children: Array.isArray(children) ? children.filter(isEntry) : [],
    };
  }

  /** The questions that were open when it failed. */
  get openQuestions(): readonly Question[] {
    return this.fields.items('open_questions', isEntry);
  }

  /** It has finished, and keeps its results for a successor. */
  get isKept(): boolean {
    return this.hasStayRules && this.isFinished && this.value('kept') === true;
  }

  get successor(): string | undefined {
    return this.hasStayRules && this.isFinished ? this.name('successor') : undefined;
  }

  /** The id of the first run of its chain. */
  get firstId(): string {
    return this.name('first_id') ?? this.id;
  }

  /** The position in its stream at which the events of a successor begin. */
  get eventsEnd(): number {
    return this.isFinished && this.fields.has('events_end') ? this.count('events_end') : Infinity;
  }

  /** The number of its events when it last began to wait; 0 if its last `waiting` event marks that moment. */
  get lastWaitOffset(): number {
    const { offset } = Object(this.value('last_wait')) as { readonly offset?: unknown };
    return typeof offset === 'number' ? offset : 0;
  }

  /** It has not joined the queue of its thread yet. */
  get isDelayed(): boolean {
    return this.status === 'queued' && this.time('start_at') < Infinity;
  }

  /** It waits for a sleep or a child, but for no answer. */
  get isPaused(): boolean {
    return this.status === 'queued' && this.value('paused') === true;
  }

  get isAsleep(): boolean {
    return this.status === 'waiting' || this.isPaused;
  }

  get stay(): Stay | undefined {
    return this.hasStayRules ? readStay(this.value('stay'), isRunName) : undefined;
  }

  get listener(): string | undefined {
    return this.stay?.listener;
  }

  /** Its handler waits in a worker, unless that worker has lost its lease. */
  get isIdle(): boolean {
    return (this.status === 'waiting' || this.status === 'queued') && this.listener !== undefined;
  }

  /** Its queue is ready even while it waits, because a branch of its handler may be able to continue. */
  get needsReplay(): boolean {
    return this.stay?.replay === true;
  }

  get hasAsked(): boolean {
    return this.questions.length + this.answers.length + this.unanswered.length > 0;
  }

  /** The time at which a stop ends it if its worker is gone. */
  get stopMs(): number {
    return (this.isStopping ? this.stay?.stop_ms : undefined) ?? Infinity;
  }

  /** The next time at which the server must act on it; `Infinity` if there is none. */
  get alarmMs(): number {
    if (this.isFinished) return this.time('wake_at');
    if (this.calledChildren.length > 0) return 0;
    const own = this.time(this.status === 'running' ? 'timeout_at' : this.isDelayed ? 'start_at' : 'wake_at');
    return [...this.sleeps, ...this.questions].reduce(
      (first, one) => Math.min(first, untilMs(one)),
      Math.min(own, this.stopMs),
    );
  }

  /** The failed attempts since its last progress. */
  get recentFailures(): number {
    return Math.max(0, this.count('failures') - this.count('past_failures'));
  }

  get retentionSeconds(): number {
    const seconds = this.value('retention_seconds');
    return ttlError(seconds) === undefined ? (seconds as number) : LIMITS.runRetentionSecondsDefault;
  }

  /** The id of its stream. */
  get events(): string {
    return RUN_IDS.events + this.key;
  }

  /** No worker has started it, or a run that it continues. */
  get isUnstarted(): boolean {
    return this.status === 'queued' && this.count('attempts') === 0 && !this.fields.has('continues');
  }

  /** It is a message in the queue of its thread that another run can take. */
  get isOpenMessage(): boolean {
    return this.hasErrorRules && this.value('message') === true && this.isUnstarted && !this.isDelayed;
  }

  /** The firing that has sent it, with the later ones that have joined it. */
  get firing(): StoredFiring {
    return Object(this.value('trigger')) as StoredFiring;
  }

  /** The id of the trigger that has sent it, or the run at the top of its tree. */
  get triggerId(): string | undefined {
    const { id = this.value('root_trigger') } = this.firing;
    return this.hasErrorRules && isRunName(id) ? id : undefined;
  }

  /** The change of another run has fired it, or the run at the top of its tree. */
  get isOfHook(): boolean {
    const { object_id: objectId } = this.firing;
    const isHook = typeof objectId === 'string' && objectId.startsWith(RUN_IDS.all);
    return this.hasErrorRules && (isHook || this.value('in_hook') === true);
  }

  /** The tag `agent` of its queue, while it is the next run of that. */
  get queueAgent(): string | undefined {
    const agent = this.name('agent');
    return this.hasErrorRules && this.value('wakes') === true ? wakingAgent(agent) : agent;
  }

  /** A worker of 0.2 would serve it wrongly; for example, with other idempotency keys. */
  get needsLaterWorker(): boolean {
    return LATER_FIELDS.some((name) => this.fields.has(name));
  }

  value(name: string): unknown {
    return this.fields.value(name);
  }

  text(name: keyof RunChanges | FixedField): string | null {
    const text = this.value(name);
    return typeof text === 'string' ? text : null;
  }

  /** Returns a field that names an agent or a run. */
  name(field: keyof RunChanges | FixedField): string | undefined {
    const name = this.value(field);
    return isRunName(name) ? name : undefined;
  }

  time(name: TimeField): number {
    return parseTime(this.value(name)) ?? Infinity;
  }

  count(name: keyof RunChanges | FixedField): number {
    const count = this.value(name);
    return Number.isSafeInteger(count) ? Math.max(0, count as number) : 0;
  }

  with(changes: RunChanges, isStopping = this.isStopping): StoredRun {
    return new StoredRun(this.id, this.fields.with(changes), isStopping, this.rules);
  }

  renamed(id: string): StoredRun {
    return new StoredRun(id, this.fields.with({ id }), false, this.rules);
  }

  without(name: keyof RunChanges): StoredRun {
    return new StoredRun(this.id, this.fields.without(name), this.isStopping, this.rules);
  }

  /** Changes members of `stay`. `undefined` removes one. */
  withStay(changes: Stay): StoredRun {
    return this.with({ stay: { ...this.stay, ...changes } });
  }

  withoutStay(): StoredRun {
    return this.stay ? this.without('stay') : this;
  }

  /** Removes the fields of `suspects.ts`. */
  withoutSuspicion(): StoredRun {
    if (!this.hasErrorRules || !(this.fields.has('deaths') || this.fields.has('postponements'))) return this;
    return this.without('deaths').without('suspect').without('postponements');
  }

  withJson(name: 'input' | 'output' | 'metadata', json: string): StoredRun {
    return new StoredRun(this.id, this.fields.withJson(name, json), this.isStopping, this.rules);
  }

  /** The permit of its last claim. */
  get permit(): string | undefined {
    return this.hasErrorRules ? this.name('permit') : undefined;
  }

  get tags(): Tags {
    const { thread, status, events, listener, successor, permit } = this;
    const [agent, parent] = [this.name('agent'), this.name('parent')];
    return {
      ...{ thread, status, events },
      ...(this.isStopping && { stopping: 'true' }),
      ...(agent !== undefined && { agent }),
      ...(parent !== undefined && { parent }),
      ...(this.fields.has('children') && { children: 'true' }),
      ...((this.isDelayed || this.isPaused) && { paused: this.isDelayed ? 'delay' : 'wait' }),
      ...(listener !== undefined && this.hasAsked && { listener }),
      ...(this.isKept && { kept: 'true' }),
      ...(successor !== undefined && { successor }),
      ...(this.isIdle && { idle_token: `${this.stay?.token ?? 0}` }),
      ...(permit !== undefined && status === 'running' && { permit }),
      ...(permit !== undefined && this.isIdle && { idle_permit: permit }),
      ...(this.hasErrorRules && this.tagsOfWakes),
    };
  }

  private get tagsOfWakes(): Tags {
    const { triggerId } = this;
    const topic = this.name('topic');
    const takenBy = this.name('taken_by');
    const firing = this.name('firing');
    return {
      ...(this.isOpenMessage && { [WAKE_TAGS.message]: 'open' }),
      ...(takenBy !== undefined && { [WAKE_TAGS.message]: 'taken', [WAKE_TAGS.takenBy]: takenBy }),
      ...(topic !== undefined && { [WAKE_TAGS.topic]: topic }),
      ...(triggerId !== undefined && { [WAKE_TAGS.trigger]: triggerId }),
      ...(this.isOfHook && { [WAKE_TAGS.hook]: 'true' }),
      ...(firing !== undefined && this.isUnstarted && { [WAKE_TAGS.firing]: firing }),
      ...(triggerId !== undefined && 'object_id' in this.firing && { [WAKE_TAGS.fromChange]: 'true' }),
    };
  }

  /** The object's `not_before` is the alarm. Only a future time is put into the index of expiries. */
  toPut(nowMs: number): PutOperation {
    const { alarmMs } = this;
    return {
      op: 'put',
      id: RUN_IDS.run + this.id,
      type: RUN_TYPES.run,
      bodyJson: this.fields.toJson(),
      tags: this.tags,
      notBeforeMs: alarmMs === Infinity ? undefined : Math.max(alarmMs, nowMs + 1),
      parents: [],
      ttlSeconds: this.isFinished ? this.retentionSeconds : undefined,
    };
  }
}

/** The beginning of the ids of a run's results. */
export const resultsOf = (key: string): string => `${RUN_IDS.result}${key}/`;
