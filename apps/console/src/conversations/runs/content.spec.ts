/** Goal: the input and the output of a run become the parts that its user saw. Method: the shapes of each framework. */
import type { RunEvent } from '#client';
import { inputText, outputParts } from './content';

const events = (...values: unknown[]): RunEvent[] =>
  values.map((data, index) => ({ type: 'output', data, offset: index + 1 }));
const text = (value: string) => ({ kind: 'text', text: value });

it.each([
  ['Hi', 'Hi'],
  [{ text: 'Hi' }, 'Hi'],
  [{ messages: ['Earlier', ['user', 'Hi']] }, 'Hi'],
  [{ messages: [{ role: 'user', content: 'Hi' }] }, 'Hi'],
  [{ message: { role: 'user', parts: [{ type: 'text', text: 'Hi' }] } }, 'Hi'],
  [{ order: 7 }, ''],
  [null, ''],
])('finds the text of the input %j', (input, expected) => {
  expect(inputText(input)).toBe(expected);
});

it('joins the tokens of one step of a graph, without those that a restart has voided', () => {
  const parts = outputParts([
    ...events('a', 'b', 'void'),
    { type: 'restart', data: { offset: 2 }, offset: 4 },
    { type: 'output', data: 'c', offset: 5 },
    { type: 'output', data: 'd', offset: 6, step: '2 model' },
  ]);
  expect(parts).toEqual([text('abc'), text('d')]);
});

it('decodes the chunks of the AI SDK, and keeps other values', () => {
  const delta = (value: string, type = 'text-delta') => ({ type, id: '0', delta: value });
  const parts = outputParts(
    events(
      { type: 'start' },
      { type: 'custom', kind: 'anthropic.message_start' },
      delta('Hm', 'reasoning-delta'),
      delta('a'),
      delta('b'),
      { type: 'start-step' },
      delta('c'),
      { type: 'tool-input-available', toolCallId: 'x', toolName: 'pay', input: 40 },
      { type: 'tool-output-error', toolCallId: 'x', errorText: 'closed' },
      { progress: 1 },
    ),
  );
  expect(parts).toEqual([
    { kind: 'reasoning', text: 'Hm' },
    text('ab'),
    text('c'),
    { kind: 'call', id: 'x', name: 'pay', input: 40 },
    { kind: 'result', id: 'x', isError: true, output: 'closed' },
    { kind: 'data', label: 'Event', value: { progress: 1 } },
  ]);
});
