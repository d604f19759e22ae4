// The commands of runs. `sdks/runs/FORMAT.md` describes the objects and streams that they change.
import type { ObjectVersion, Provenance } from './changes';
import type { Fence, IdempotencyKey } from './identifiers';
import { LIMITS } from './limits';
import type { Operation } from './operations';
import type { TriggerAction } from './triggers';

/** The command level from which on the state machine has runs. */
export const RUNS_LEVEL = 9;

/** The beginnings of the ids of runs' objects and streams. */
export const RUN_IDS = {
  all: 'runs/',
  run: 'runs/run/',
  queue: 'runs/queue/',
  result: 'runs/result/',
  events: 'runs/events/',
  failure: 'runs/failure/',
  trigger: 'runs/trigger/',
} as const;

/**
 * The key of the lease that the server holds for a namespace with runs, until that is removed or rewound. The keys of its
 * permits begin with it, and they end in the same way.
 */
export const TENANCY_KEY = 'agentstate.tenancy';
export const permitKey = (permit: string): string => `${TENANCY_KEY}/${permit}`;

/** Workers of 0.2 claim only the type `queue`. `laterQueue` has a first run that they would serve wrongly. */
export const RUN_TYPES = {
  run: 'runs.run',
  queue: 'runs.queue',
  laterQueue: 'runs.queue.2',
  /** Its first run has an agent. Workers without one claim only the types that begin with that of `queue`. */
  agentQueue: 'runs.agent-queue',
  result: 'runs.result',
  failure: 'runs.failure',
  trigger: 'runs.trigger',
} as const;

/** The tags of messages and triggers. With their prefix, no filter for the tags of an application matches them. */
export const WAKE_TAG_PREFIX = 'runs.';
export const WAKE_TAGS = {
  /** `open` or `taken`. */
  message: 'runs.message',
  topic: 'runs.topic',
  takenBy: 'runs.taken_by',
  /** The trigger that has sent a run, or the run at the top of its tree. */
  trigger: 'runs.trigger',
  /** A digest of the trigger and the object of a run, until that run starts. */
  firing: 'runs.firing',
  /** `true` if the change of an object has fired a run. */
  fromChange: 'runs.from_change',
  /** `true` if the change of another run has fired a run, or the run at the top of its tree. */
  hook: 'runs.hook',
  /** Of a trigger: its kind, `active` or `paused`, and the reason why it waits. */
  kind: 'runs.kind',
  state: 'runs.state',
  reason: 'runs.reason',
} as const;

/**
 * One transition of runs, at one commit position. An outcome without results means that the command has reached its
 * limit of work, and must be repeated. The first such command of a group also turns on the rules for direct writes.
 */
export interface RunsCommand {
  readonly kind: 'runs';
  readonly ns: string;
  readonly action: RunAction;
  readonly provenance?: Provenance | undefined;
  readonly idempotency?: IdempotencyKey | undefined;
}

/** Fields whose names end with `Json` are compact JSON text. */
export type RunAction =
  | SendRun
  | SendWithWrites
  | ClaimRuns
  | WithdrawClaim
  | ReportRuns
  | AnswerRun
  | StopRun
  | RetryRun
  | DiscardOutcomes
  | TerminateRuns
  | GrantPermit
  | EndPermit
  | AlignRuns
  | TriggerAction;

/** The fields that a caller or a parent gives to a new run. */
export interface NewRun {
  readonly inputJson: string;
  readonly agent?: string | undefined;
  readonly metadataJson?: string | undefined;
  /** The limit of its time as `running`. */
  readonly timeoutMs?: number | undefined;
}

/** The result is the run's object. */
export interface SendRun extends NewRun {
  readonly type: 'send';
  readonly id: string;
  readonly thread: string;
  /** Random, and never used again. */
  readonly key: string;
  readonly delayMs?: number | undefined;
  /** With `join`, the run is a message: an earlier run of its thread may take it. */
  readonly ifBusy: 'queue' | 'reject' | 'interrupt' | 'join';
  readonly topic?: string | undefined;
  readonly retentionSeconds: number;
  /** The finished run whose idempotency keys this one gets. */
  readonly retryOf?: string | undefined;
  readonly fence?: Fence | undefined;
}

/** Applies a write and sends runs in one commit. The results are those of the operations, and then the runs' objects. */
export interface SendWithWrites {
  readonly type: 'batch';
  /** None of them changes an object of runs. */
  readonly operations: readonly Operation[];
  readonly sends: readonly SendRun[];
  readonly fence?: Fence | undefined;
}

/** The settings of a worker. */
export interface WorkerSettings {
  readonly maxAttempts: number;
  readonly retryDelayMs: number;
  readonly agent?: string | undefined;
  /** Replaces `agent` for a worker of several. `null` stands for the runs without one. */
  readonly agents?: readonly (string | null)[] | undefined;
  readonly timeoutMs?: number | undefined;
  /** The tag of the outcomes that the worker watches. Only such a worker can keep a waiting handler in memory. */
  readonly listener?: string | undefined;
  /** Whether the worker has room for a run that may have killed its workers. Absent if it doesn't keep those apart. */
  readonly takesSuspect?: boolean | undefined;
  /** The permit in the worker's token. Without it in force, the claim is rejected. */
  readonly permit?: string | undefined;
  /** The worker supports `receive` and `run.trigger`. */
  readonly supportsWakes?: true | undefined;
}

export type ServedAgents = Pick<WorkerSettings, 'agent' | 'agents' | 'supportsWakes'>;

/**
 * Returns the tag `agent` of a queue whose first run needs a worker with {@link WorkerSettings.supportsWakes}. No agent has
 * this name, so other workers never get that run.
 */
export function wakingAgent(agent: string | null | undefined): string {
  const bytes = ENCODER.encode(agent ?? '');
  return bytes.length < LIMITS.tagBytes ? `\n${agent ?? ''}` : `\n\n${fnv64(bytes)}`;
}

const ENCODER = new TextEncoder();

/** FNV-1a, in hex digits. It stands for a name that leaves no room in a tag. */
function fnv64(bytes: Uint8Array): string {
  let hash = 0xcbf29ce484222325n;
  for (const byte of bytes) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash.toString(16);
}

/** Returns the tags `agent` of the queues that a worker claims. `null` stands for the queues without one. */
export function agentsOf({ agent, agents, supportsWakes }: ServedAgents): readonly (string | null)[] {
  const named = agents ?? [agent ?? null];
  return supportsWakes ? [...named, ...named.map(wakingAgent)] : named;
}

/**
 * Leases queues that a leader has found free, and starts their first runs. The results are each run and its lease, and
 * after those the lease {@link TENANCY_KEY}.
 */
export interface ClaimRuns extends WorkerSettings {
  readonly type: 'claim';
  readonly owner: string;
  readonly ttlMs: number;
  readonly candidates: readonly ObjectVersion[];
  /** The namespace's setting, which the leader adds. */
  readonly maxRunning?: number | undefined;
}

/** Queues a run again whose claim has not reached its worker. It has no results, and needs no repetition. */
export interface WithdrawClaim {
  readonly type: 'withdraw';
  readonly id: string;
  readonly token: number;
}

/** The results have the outcome of each report. One that is `skipped` must be sent again. */
export interface ReportRuns {
  readonly type: 'report';
  readonly reports: readonly RunReport[];
  /** The size up to which output and questions may let a run grow. */
  readonly limitBytes: number;
  /** Set by the leader if the namespace is so far above its quota that events and results are refused. */
  readonly isFull?: true | undefined;
  /** The namespace's setting, which the leader adds. */
  readonly maxRunning?: number | undefined;
}

export interface RunReport {
  readonly id: string;
  /** The fencing token of the claim, and the number of this report within that claim, from 0. */
  readonly token: number;
  readonly seq: number;
  /** Messages for the run's stream, each followed by a comma. */
  readonly eventsJson: string;
  readonly results: readonly OnceResult[];
  /** Only for the timeline, so rules before that ignore them. */
  readonly tries?: readonly EffectTry[] | undefined;
  readonly starts?: readonly (WaitStart | SleepClose)[] | undefined;
  /** Never together with `end`. */
  readonly take?: Take | undefined;
  /** The earlier failures of the run no longer count. */
  readonly hasProgressed?: true | undefined;
  /** Never together with `end`. */
  readonly stay?: StayReport | undefined;
  readonly end?: AttemptEnd | undefined;
}

/** One call of an effect's function, which has lasted `ms`, and has ended `agoMs` before its report. */
export interface EffectTry {
  readonly name: string;
  readonly ms: number;
  readonly agoMs: number;
  readonly error?: string | undefined;
}

/** Takes the messages behind a run, and stores them as a result. Has no effect if the run has one with this name. */
export interface Take {
  readonly name: string;
  readonly topic?: string | undefined;
}

export function receivesMessages({ take, starts = [], end }: RunReport): boolean {
  const hasUnread = end?.type === 'done' && end.unread !== undefined;
  return take !== undefined || hasUnread || starts.some((start) => start.type === 'sleep' && start.receives);
}

/** Whether a report has a field that needs a claim with a listener. */
export function needsListener({ stay, starts = [], end }: RunReport): boolean {
  const hasEachAnswer = end?.type === 'wait' && end.wakesOnEachAnswer === true;
  return stay !== undefined || hasEachAnswer || starts.some(({ type }) => type === 'close_sleep');
}

export interface OnceResult {
  readonly name: string;
  /** Set if the value describes the error of one call. */
  readonly call?: string | undefined;
  readonly valueJson?: string | undefined;
  /** The worker's notes for a replay. */
  readonly replayJson?: string | undefined;
}

/** Has no effect if the run has started a wait of that type and name before. */
export type WaitStart = SleepStart | ({ readonly type: 'child'; readonly name: string } & NewRun);

export interface SleepStart {
  readonly type: 'sleep';
  readonly name: string;
  /** Only a sleep that `receives` can lack it. */
  readonly delayMs?: number | undefined;
  /** The sleep also ends when a message with `topic` is queued behind its run. */
  readonly receives?: true | undefined;
  readonly topic?: string | undefined;
}

/** The sleep no longer wakes its run. A later start of that name has the time of the first one. */
export interface SleepClose {
  readonly type: 'close_sleep';
  readonly name: string;
}

export interface AskedQuestion {
  readonly id: string;
  readonly dataJson: string;
  readonly timeoutMs?: number | undefined;
  /** Set if the question replaces one with other data: its name, and the number of such replacements in a row. */
  readonly name?: string | undefined;
  readonly repeats?: number | undefined;
}

/** The point at which a handler waits. */
export interface WaitPoint {
  /** All its open questions. */
  readonly questions: readonly AskedQuestion[];
  /** The number of the run's events, and the worker's name for the place that the handler has reached. */
  readonly offset?: number | undefined;
  readonly place?: string | undefined;
}

/** The state of a handler that stays in its worker. */
export interface StayReport extends WaitPoint {
  readonly isIdle: boolean;
}

/** The waits that have ended an attempt. */
export interface WaitEnd extends WaitPoint {
  readonly type: 'wait';
  readonly sleeps?: readonly string[] | undefined;
  readonly children?: readonly string[] | undefined;
  readonly wakesOnEachAnswer?: true | undefined;
}

export type AttemptEnd =
  /** `unread` names the takes whose messages have not reached the handler. Those are queued again. */
  | { readonly type: 'done'; readonly outputJson: string; readonly unread?: readonly string[] | undefined }
  | WaitEnd
  /** `retry` fails the run only if it has no attempt left. */
  | { readonly type: 'retry' | 'fail'; readonly error: string; readonly delayMs?: number | undefined }
  /** Neither counts an attempt. After `decline`, the handler has not been called. The delay applies only to an idle run. */
  | { readonly type: 'hand_over' | 'decline'; readonly delayMs?: number | undefined };

/** The result of a report that was applied, now or earlier. */
export interface ReportResult {
  readonly kind: 'reported';
  readonly isStopping: boolean;
  /** The run stays idle, because its namespace has reached `max_running`. */
  readonly isHeldBack?: true;
  /** The result of its take. */
  readonly messagesJson?: string;
}

/** The result is the run's object. */
export interface AnswerRun {
  readonly type: 'answer';
  readonly id: string;
  readonly question: string;
  readonly valueJson: string;
  readonly limitBytes: number;
}

/** The result is the run's object. */
export interface StopRun {
  readonly type: 'stop';
  readonly id: string;
}

/** The result is the object of the run that continues a failed one. */
export interface RetryRun {
  readonly type: 'retry';
  readonly id: string;
  /** All commands `discard` of this retry were applied. */
  readonly isFromStep?: true | undefined;
}

/** Removes outcomes of a failed run, so that its successor repeats their calls. The result is the run's object. */
export interface DiscardOutcomes {
  readonly type: 'discard';
  readonly id: string;
  /** Only in the first command of a retry. */
  readonly plan?: DiscardPlan | undefined;
  /** The ends of the ids of results. One with a name becomes the mark of that effect, and any other is deleted. */
  readonly results: readonly { readonly digest: string; readonly name?: string | undefined }[];
}

/** The changes that the successor of a run gets. */
export interface DiscardPlan {
  /** The name of the first discarded call, and the order from which on outcomes are discarded. */
  readonly step: string;
  readonly order: number;
  readonly questions: readonly string[];
  /** `id` is the name of a child. With `run`, that run continues; otherwise, the child starts over. */
  readonly children: readonly { readonly id: string; readonly run?: string | undefined }[];
}

/** Stops all runs of a thread at once, and fences their worker. */
export interface TerminateRuns {
  readonly type: 'terminate';
  readonly thread: string;
}

/** Lets one worker claim runs. The result is the permit's lease. */
export interface GrantPermit {
  readonly type: 'permit';
  readonly permit: string;
  readonly ttlMs: number;
}

/** The worker starts no more runs. The result is `removed`, and has `hasMore` until the worker has no run left. */
export interface EndPermit {
  readonly type: 'end_permit';
  readonly permit: string;
}

/** Cuts events that are newer than their runs, in a new fork. Each run that was examined has a result. */
export interface AlignRuns {
  readonly type: 'align';
  readonly ids: readonly string[];
}
