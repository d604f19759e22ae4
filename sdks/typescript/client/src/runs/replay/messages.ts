// The input and the output of the replay machine. A place names an outcome, such as `once pay`; its value stays outside.

/** The lane of the handler itself. */
export const ROOT_LANE = '';

export type CallKind = 'once' | 'question' | 'sleep' | 'child';

/** A fact about the order of an attempt; see sdks/runs/FORMAT.md, "Notes". */
export interface Note {
  readonly type: 'open' | 'call' | 'activity' | 'outcome' | 'cancel' | 'revoke';
  readonly lane: string;
  readonly call: string;
  /** The time since the start of its attempt. */
  readonly ms?: number;
  /** A replay must make this call before a new one: always, or `after` the error or the cancellation of another call. */
  readonly required?: { readonly after?: string; readonly ms: number };
}

/** The handler calls `once`, `ask`, `sleep` or `call`. A round of `receive` is a sleep. */
export interface CallEvent {
  readonly type: 'call';
  readonly id: number;
  readonly kind: CallKind;
  readonly name: string;
  readonly place: string;
  /** The place of this call's own error, which has priority. */
  readonly errorPlace?: string;
  readonly lane: string;
  /** Grows whenever a timer of the handler can have fired since the previous call. Within a batch, no call overtakes another. */
  readonly batch: number;
  /** A replay repeats all calls of a `tool`. In a `resumed` lane, a framework can skip any call. */
  readonly rule?: 'tool' | 'resumed' | undefined;
  /** The running function of `once` or `hold` that makes the call. */
  readonly parent?: number | undefined;
  /** The branch of the caller, if the language or a framework identifies it. */
  readonly branch?: number | undefined;
  /** A branch of `race` makes the call, so its outcome can keep the other branches from making theirs. */
  readonly isRacing?: boolean;
  /** A new answer to this question is left to a replay. */
  readonly suspends?: boolean | undefined;
  /** A stored error records that the call was cancelled after this time. */
  readonly cancelledMs?: number;
  /** No earlier attempt has stored this effect or sent this child, so it waits for the required steps. */
  readonly isNew?: boolean;
  /** The task of a framework that makes the call. */
  readonly task?: string | undefined;
}

/** The outcome at a place is durable. */
export interface OutcomeEvent {
  readonly type: 'outcome';
  readonly place: string;
  /** Its rank among the outcomes of the run. Default: the last one. */
  readonly order?: number | undefined;
  /** A failed attempt can revoke an error that is `new` or `tentative`. A `new` one is not stored yet. */
  readonly error?: 'new' | 'tentative' | 'final' | undefined;
}

/** An earlier attempt has stored an effect, or sent a child. */
export interface StepEvent {
  readonly type: 'step';
  readonly place: string;
  /** No new effect or child may start before the handler has called this one. With a `task`, that applies only there. */
  readonly isRequired?: boolean;
  readonly task?: string | undefined;
  /** The time of its call, since the start of its attempt. */
  readonly calledMs?: number | undefined;
}

/** The handler has returned or thrown. */
export interface EndEvent {
  readonly type: 'end';
  /** Set if it has thrown: the calls whose errors are among the causes. */
  readonly causes?: readonly number[];
  readonly mayBeTimeout?: boolean;
  /** The calls from this one on were made while a timeout was already unwinding the handler, as in `finally`. */
  readonly cleanupFrom?: number | undefined;
}

export type ReplayEvent =
  | CallEvent
  | OutcomeEvent
  | StepEvent
  | EndEvent
  /** A step is inside a function that is not called again. */
  | { readonly type: 'skip'; readonly place: string }
  /** The handler calls `hold`. With `isStarted`, the block can't wait for its `start`. A commit of output is such a block. */
  | {
      readonly type: 'hold';
      readonly id: number;
      readonly parent?: number | undefined;
      readonly isStarted?: boolean;
      readonly isCommit?: boolean;
    }
  /** A `receive` that has got its outcome needs the messages. No other outcome is delivered from its `start` to its `finish`. */
  | { readonly type: 'take'; readonly id: number; readonly parent?: number | undefined }
  /** The work of a `start` is over: a block or a take has ended, a wait is durable, or a function has an `outcome`. */
  | {
      readonly type: 'finish';
      readonly id: number;
      readonly outcome?: Omit<OutcomeEvent, 'type'>;
      readonly causes?: readonly number[];
    }
  /** With `isLoser`, `race` has closed the wait. */
  | { readonly type: 'cancel'; readonly id: number; readonly isLoser?: boolean }
  /**
   * A replayed error can't be rebuilt, and its function may be called again. Or a new effect needs a slower replay first, or
   * the handler has returned during a take.
   */
  | { readonly type: 'repeat'; readonly id: number }
  /** The responses to `settle`, `wake` and `timer`. */
  | { readonly type: 'settled' | 'awake' | 'timer' }
  /** The handler has got the only slot of its worker back, and another handler has had it since this one began. */
  | { readonly type: 'displaced' }
  /** A handler without a framework calls `emit` or `hold` while calls are open, so its timer may have overtaken them. */
  | { readonly type: 'activity'; readonly lane: string; readonly batch: number }
  /** The handler has emitted output. */
  | { readonly type: 'output' }
  /** The worker stops, or has too many staying handlers. */
  | { readonly type: 'leave'; readonly delayMs?: number }
  /** The run must fail, even if the handler catches the error. */
  | { readonly type: 'fail' }
  /** The time for the running functions of an ending attempt is over. */
  | { readonly type: 'deadline' };

/** The way in which an attempt ends. */
export type Closing =
  /** With the handler's value or error; with the error of `fail`. */
  | { readonly as: 'result' | 'failure' }
  /** Until a wait is over. `lost`: all waits may be the losers of races, so other work may be cut off. */
  | { readonly as: 'suspension'; readonly eachAnswer: boolean; readonly lost?: string }
  /** With a replay, whether or not a wait is over. */
  | { readonly as: 'handover'; readonly delayMs?: number }
  /** The handler has made the call `actual`, or has returned, instead of a required call. */
  | { readonly as: 'divergence'; readonly expected: string; readonly actual?: string }
  /** The call `actual` has waited in vain for a recorded event. */
  | { readonly as: 'stuck'; readonly expected: string; readonly actual: string };

export type ReplayAction =
  /** Store the notes and errors so far. Then call the function, enter the block or begin the wait, and send `finish`. */
  | { readonly type: 'start'; readonly id: number }
  /** Return or throw the outcome. */
  | { readonly type: 'deliver'; readonly id: number; readonly place: string }
  /** Cancel the function, or close the wait. */
  | { readonly type: 'abort'; readonly id: number }
  | { readonly type: 'note'; readonly note: Note }
  /** Store or remove the error or the cancellation of a call of `once`. */
  | { readonly type: 'keep'; readonly id: number; readonly isTentative: boolean }
  | { readonly type: 'drop'; readonly id: number }
  /** Send `settled` when the handler has run as far as it can without I/O or timers. */
  | { readonly type: 'settle' }
  /** Report the open questions. `rest` also reports the run as idle and frees its slot, and `wake` reverses that. */
  | { readonly type: 'publish' | 'rest' | 'wake' }
  /** Replaces the previous timer. */
  | { readonly type: 'timer'; readonly ms: number }
  /** The last action. Report the end, and then interrupt the handler. */
  | ({ readonly type: 'close' } & Closing);

export type Act = (action: ReplayAction) => void;
