/** Goal: each text appears once, next to its run. Method: stored messages that are behind, or ahead of, the stream. */
import type { RunStatus } from '#client';
import { turnsOf } from '../turns';
import { textIn } from './content';
import type { ShownRun } from './reader';
import { timelineOf } from './timeline';

/** Texts with a question mark are the user's. Each run appears as its status. The first run is the taker. */
function shown(stored: string[], runs: [input: string, status: RunStatus | 'taken'][], live = ''): string[] {
  const turns = turnsOf(
    stored.map((text) => ({
      role: text.endsWith('?') ? 'user' : 'assistant',
      parts: [{ kind: 'text', text }],
    })),
  );
  const all = runs.map(([input, status], index) => {
    const isBehind = status === 'queued';
    const takenBy = status === 'taken' ? '0' : undefined;
    const body = {
      id: `${index}`,
      input,
      status: takenBy ? 'done' : status,
      attempts: isBehind || takenBy ? 0 : 1,
    };
    return {
      run: { body, takenBy, isFinished: !isBehind && status !== 'running' },
      output: [],
      isBehind,
    } as unknown as ShownRun;
  });
  return timelineOf(turns, all, [{ kind: 'text', text: live }]).flatMap((row) =>
    'shown' in row
      ? [...row.turns.map(({ parts }) => textIn(parts)), row.shown.run.body.status]
      : textIn(row.parts),
  );
}

it.each([
  [[], 'One.Two', ['A?', 'One.Two']],
  [['A?'], 'One.Two', ['A?', 'One.Two']],
  [['A?', 'One.'], 'One.Two', ['A?', 'One.', 'Two']],
  [['A?', 'One.'], 'On', ['A?', 'One.']],
])('shows the messages %j and the output %j once', (stored, live, expected) => {
  expect(shown(stored, [['A?', 'running']], live)).toEqual([...expected, 'running']);
});

it('places each run after its messages, also if inputs repeat', () => {
  const runs: [string, RunStatus][] = [
    ['A?', 'stopped'],
    ['B?', 'done'],
    ['A?', 'running'],
    ['B?', 'queued'],
  ];
  expect(shown(['A?', 'x', 'B?', 'y'], runs, 'x').join(' ')).toBe(
    'A? x stopped B? y done A? x running B? queued',
  );
});

it('finds the input of a run before the messages that it has taken', () => {
  const rows = shown(
    ['A?', 'x', 'B?'],
    [
      ['A?', 'running'],
      ['B?', 'taken'],
    ],
    'xy',
  );
  expect(rows.join(' ')).toBe('A? x B? y running done');
});

it('keeps a run whose message was replaced, without its texts', () => {
  expect(
    shown(
      ['B?', 'y'],
      [
        ['A?', 'done'],
        ['B?', 'done'],
      ],
    ),
  ).toEqual(['done', 'B?', 'y', 'done']);
});
