// The outcomes of a failed run, as a retry sees them; see sdks/runs/FORMAT.md. Clients can write them, so no field is trusted.
import { isRunName, resultsOf, type StoredRun } from '#state-machine';

/** One object with a result, without its value. */
export interface StoredResult {
  /** The end of its id. */
  readonly digest: string;
  readonly name: string;
  /** `record`: the SDK, a framework or the server has stored it for itself. */
  readonly kind: 'once' | 'error' | 'sleep' | 'receive' | 'child' | 'notes' | 'record';
  /** `Infinity` for the mark that an earlier retry has left. */
  readonly order: number;
  /** The places of the calls inside its function, such as `once pay`. */
  readonly nested: readonly string[];
  /** Of a child: the id of its run. */
  readonly child?: string | undefined;
  /** Of a `receive`: whether it has taken a message. */
  readonly hasMessages: boolean;
  /** Of the record with the calls whose errors have ended an attempt. */
  readonly causes?: Causes | undefined;
}

interface Causes {
  readonly run?: unknown;
  readonly attempt?: unknown;
  readonly calls?: unknown;
}

/** A call whose error has failed a run. */
export interface Cause {
  readonly kind: 'once' | 'child' | 'question';
  readonly name: string;
}

interface Body {
  readonly name?: unknown;
  readonly kind?: unknown;
  readonly call?: unknown;
  readonly order?: unknown;
  readonly value?: { readonly id?: unknown; readonly messages?: unknown } | null;
  readonly replay?: {
    readonly nested?: unknown;
    readonly notes?: unknown;
    readonly causes?: Causes;
    readonly checkpoint?: unknown;
  } | null;
}

const RECORDS: readonly unknown[] = ['successor', 'tries', 'causes', 'spans'];

function kindOf({ kind, call, value, replay }: Body): StoredResult['kind'] {
  if (kind === 'messages' || (kind === 'sleep' && value?.messages !== undefined)) return 'receive';
  if (kind === 'sleep' || kind === 'child') return kind;
  if (kind === undefined) return replay?.checkpoint === true ? 'record' : 'once';
  if (replay?.notes !== undefined || call === 'closed_sleep') return 'notes';
  return RECORDS.includes(call) ? 'record' : 'error';
}

export function storedResult(run: StoredRun, json: Uint8Array): StoredResult {
  const object = JSON.parse(Buffer.from(json).toString()) as { readonly id: string; readonly body?: unknown };
  const body = Object(object.body) as Body;
  const { name, order, value, replay } = body;
  return {
    digest: object.id.slice(resultsOf(run.key).length),
    name: isRunName(name) ? name : '',
    kind: kindOf(body),
    order: typeof order === 'number' ? order : Infinity,
    nested: Array.isArray(replay?.nested) ? replay.nested.map(String) : [],
    child: body.kind === 'child' && isRunName(value?.id) ? value.id : undefined,
    hasMessages: body.kind === 'messages' && Array.isArray(value) && value.length > 0,
    causes: replay?.causes,
  };
}

/** Returns the calls whose stored errors have ended the last attempt. Workers of 0.4 don't record them. */
export function causesOf(run: StoredRun, results: readonly StoredResult[]): readonly Cause[] {
  const { run: id, attempt, calls } = Object(results.find(({ causes }) => causes)?.causes) as Causes;
  if (id !== run.id || attempt !== run.count('attempts') || !Array.isArray(calls)) return [];
  return calls.map((call) => Object(call) as Cause).filter(({ name }) => isRunName(name));
}

/** Returns the order of each answer and timeout, by the id of its question. Omits answers that were stored without one. */
export function questionOrders(run: StoredRun): ReadonlyMap<string, number> {
  const orders = new Map(run.answerOrders.map(({ id, number }) => [id, number]));
  const ended = [...run.answers, ...run.unanswered.filter(({ timed_out: isOver }) => isOver)];
  return new Map(
    ended.flatMap(({ id, order = orders.get(id) }) => (order === undefined ? [] : [[id, order]])),
  );
}

/** Returns the order of the first outcome of a call or of the calls inside it; `undefined` if it has none. */
export function firstOrderOf(
  run: StoredRun,
  results: readonly StoredResult[],
  step: string,
): number | undefined {
  const outcomes = [
    ...results.filter(({ kind }) => kind !== 'notes' && kind !== 'record'),
    ...Array.from(questionOrders(run), ([name, order]) => ({ kind: 'question', name, order, nested: [] })),
  ];
  const own = outcomes.filter(({ name }) => name === step);
  if (own.length === 0) return undefined;
  const nested = new Set(own.flatMap((outcome) => outcome.nested));
  const inner = outcomes.filter(({ kind, name }) =>
    nested.has(`${kind === 'error' ? 'once' : kind} ${name}`),
  );
  return [...own, ...inner].reduce((first, { order }) => Math.min(first, order), Number.MAX_SAFE_INTEGER);
}
