// Places the runs of a thread among its stored messages, so that each text appears once.
import type { Message, Part } from '../transcript';
import { type Turn, turnsOf } from '../turns';
import { inputText, textIn } from './content';
import type { ShownRun } from './reader';

export interface PlacedRun {
  readonly shown: ShownRun;
  /** Its input and output, without the parts that the framework has stored. */
  readonly turns: readonly Turn[];
}

/** `live` is the output of the active run. Stored messages don't name their run, so the text of its input identifies it. */
export function timelineOf(
  turns: readonly Turn[],
  runs: readonly ShownRun[],
  live: readonly Part[],
): (Turn | PlacedRun)[] {
  const rows: (Turn | PlacedRun)[] = [...turns];
  let end = turns.length;
  for (const shown of runs.toReversed()) {
    const { isFinished, body } = shown.run;
    const text = inputText(body.input);
    const taken = runs.flatMap(({ run }) => (run.takenBy === body.id ? inputText(run.body.input) : []));
    const start = body.attempts > 0 ? startOf(turns, end, { text, taken }, isFinished) : -1;
    const stored = start < 0 ? [] : turns.slice(start + 1, end);
    const input: Part = text ? { kind: 'text', text } : { kind: 'data', label: 'Input', value: body.input };
    const output = isFinished || shown.isBehind ? shown.output : live;
    const messages: Message[] = [
      { role: 'user', parts: [input] },
      {
        role: 'assistant',
        parts: [...unstored(output, stored), ...(turns.length > 0 ? [] : resultOf(shown))],
      },
    ];
    // A message that is no longer stored was edited or removed. Its run stays with its tool calls, because it may have had effects.
    const isObsolete = start < 0 && body.status === 'done' && turns.length > 0;
    const calls = output.filter(({ kind }) => kind === 'call' || kind === 'result');
    const isInputShown = start >= 0 || runs.some(({ run }) => run.successor && run.successor === body.id);
    const own = turnsOf(
      isObsolete ? [{ role: 'assistant', parts: calls }] : messages.slice(isInputShown ? 1 : 0),
    );
    const continues = stored.at(-1)?.role === 'assistant';
    rows.splice(end, 0, { shown, turns: own.map((turn) => ({ ...turn, continues })) });
    if (start >= 0 && text) end = start;
  }
  return rows;
}

interface UserTexts {
  /** That of a run's input. */
  readonly text: string;
  /** Those of the messages that it has taken, which follow its input. */
  readonly taken: readonly string[];
}

/** Returns the index of a run's input before `end`, or -1. A run without a text continues the last message of the user. */
function startOf(
  turns: readonly Turn[],
  end: number,
  { text, taken }: UserTexts,
  isFinished: boolean,
): number {
  for (let index = end - 1; index >= 0; index--) {
    const { role, parts } = turns[index]!;
    if (role !== 'user') continue;
    const stored = textIn(parts);
    if (stored !== text && taken.includes(stored)) continue;
    if (text === '' || stored === text) return index;
    if (!isFinished) break;
  }
  return -1;
}

function unstored(output: readonly Part[], stored: readonly Turn[]): Part[] {
  const parts = stored.flatMap((turn) => [...turn.parts, ...Object.values(turn.results)]);
  return output.flatMap((part): Part | [] => {
    const alike = parts.filter(({ kind }) => kind === part.kind);
    if ('id' in part) return alike.some((one) => 'id' in one && one.id === part.id) ? [] : part;
    if (!('text' in part)) return part;
    let { text } = part;
    // The stream can be ahead of the stored messages, or behind them.
    for (const one of alike.map((other) => ('text' in other ? other.text : '')))
      text = one.startsWith(text) ? '' : text.slice(text.startsWith(one) ? one.length : 0);
    return text === '' ? [] : { ...part, text };
  });
}

/** The result of a handler, unless it repeats the end of the output. */
function resultOf({ run: { body }, output }: ShownRun): Part[] {
  const { output: value = null } = body;
  if (typeof value !== 'string') return value === null ? [] : [{ kind: 'data', label: 'Result', value }];
  return textIn(output).endsWith(value) ? [] : [{ kind: 'text', text: value }];
}
