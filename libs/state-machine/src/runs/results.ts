// The objects with the results of a run: those of `once`, and the outcomes of its sleeps and children.
import { encodeUtf8 } from '#codec';
import { type OnceResult, RUN_TYPES, type Tags, type WaitStart } from '#contracts';
import { fieldsAt, jsonOfFields } from '../json/json-members';
import { lastRunOf } from './failures';
import type { RunsCommit } from './runs-commit';
import { resultsOf, type Sleep, type StoredRun, untilMs } from './stored-run';

/** A client can replace the object of a closed sleep, and one report can read hundreds of them. */
const CLOSED_SLEEP_BYTES = 16_384;

/** Returns 32 hex digits. Names have no line breaks, so those can separate the parts of a text. */
export const digestOf = ({ state }: RunsCommit, text: string): string =>
  state.digest(encodeUtf8(text)).slice(0, 32);

export function storeOnce(commit: RunsCommit, run: StoredRun, result: OnceResult): void {
  const { name, call, valueJson, replayJson } = result;
  const isError = call !== undefined;
  store(commit, run, isError ? `\nerror\n${call}\n${name}` : `${run.onceKey}/${name}`, {
    name: JSON.stringify(name),
    ...(isError && { kind: '"error"', call: JSON.stringify(call) }),
    ...(valueJson !== undefined && { value: valueJson }),
    ...(replayJson !== undefined && { replay: replayJson }),
  });
}

export function storeOutcome(
  commit: RunsCommit,
  run: StoredRun,
  { type, name }: Pick<WaitStart, 'type' | 'name'>,
  valueJson = 'null',
): void {
  const { listener } = run;
  const fields = { name: JSON.stringify(name), kind: `"${type}"`, value: valueJson };
  store(commit, run, `\n${type}\n${name}`, fields, listener === undefined ? {} : { listener });
}

export function storeTake(commit: RunsCommit, run: StoredRun, name: string, messagesJson: string): void {
  const fields = { name: JSON.stringify(name), kind: '"messages"', value: messagesJson };
  store(commit, run, `\nmessages\n${name}`, fields);
}

/** Returns the messages that a take has stored, as JSON; `undefined` if the run has no take with this name. */
export function storedTake(commit: RunsCommit, key: string, name: string): string | undefined {
  const body = commit.body(resultsOf(key) + digestOf(commit, `\nmessages\n${name}`), Infinity);
  return body === undefined ? undefined : (fieldsAt(encodeUtf8(body)).get('value') ?? '[]');
}

/** Keeps the time of a closed sleep. It has the form of an error without a value, which workers of 0.3 ignore. */
export function storeClosedSleep(commit: RunsCommit, run: StoredRun, { id, until }: Sleep): void {
  store(commit, run, `\nclosed_sleep\n${id}`, {
    name: JSON.stringify(id),
    kind: '"error"',
    call: '"closed_sleep"',
    until: JSON.stringify(until ?? null),
  });
}

/** Returns the time that a sleep had when it was closed; `undefined` if it never was. */
export function closedSleepMs(commit: RunsCommit, run: StoredRun, name: string): number | undefined {
  if (!commit.hasBudget) return undefined;
  const body = commit.body(
    resultsOf(run.key) + digestOf(commit, `\nclosed_sleep\n${name}`),
    CLOSED_SLEEP_BYTES,
  );
  return body === undefined ? undefined : untilMs(Object(JSON.parse(body)) as Sleep);
}

export function hasOutcome(
  commit: RunsCommit,
  run: StoredRun,
  type: WaitStart['type'],
  name: string,
): boolean {
  return commit.has(resultsOf(run.key) + digestOf(commit, `\n${type}\n${name}`));
}

export function deleteOutcome(
  commit: RunsCommit,
  run: StoredRun,
  type: WaitStart['type'],
  name: string,
): void {
  commit.delete(resultsOf(run.key) + digestOf(commit, `\n${type}\n${name}`));
}

/** Replaces the result of an effect by the mark that it has started, which keeps one with `repeat=False` from starting again. */
export function storeDiscardedMark(
  commit: RunsCommit,
  { thread }: StoredRun,
  id: string,
  name: string,
): void {
  const bodyJson = JSON.stringify({ name, discarded: true });
  commit.put(id, () => ({ op: 'put', id, type: RUN_TYPES.result, bodyJson, tags: { thread }, parents: [] }));
}

/** Names the run that uses the results from now on. It has the form of an error without a value, which workers ignore. */
export function storeLastRun(commit: RunsCommit, { id: successor, key, thread }: StoredRun): void {
  const id = lastRunOf(key);
  const bodyJson = JSON.stringify({ name: 'agentstate.successor', kind: 'error', call: 'successor' });
  const tags = { thread, successor };
  commit.put(id, () => ({ op: 'put', id, type: RUN_TYPES.result, bodyJson, tags, parents: [] }));
}

function store(
  commit: RunsCommit,
  run: StoredRun,
  text: string,
  fields: Readonly<Record<string, string>>,
  moreTags: Tags = {},
): void {
  const id = resultsOf(run.key) + digestOf(commit, text);
  const bodyJson = jsonOfFields([...Object.entries(fields), ['order', `${commit.nextOrder()}`]]);
  const tags = { thread: run.thread, ...moreTags };
  commit.state.spend(bodyJson.length);
  commit.put(id, () => ({ op: 'put', id, type: RUN_TYPES.result, bodyJson, tags, parents: [] }));
}
