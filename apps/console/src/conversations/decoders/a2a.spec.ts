import { readFileSync } from 'node:fs';
import path from 'node:path';
import { decode } from './a2a';

const GOLDEN = path.join(__dirname, '../../../../../sdks/python/a2a/tests/golden.json');
const { records, task } = JSON.parse(readFileSync(GOLDEN, 'utf8')) as { records: unknown[]; task: unknown };
const text = (value: string): object => ({ kind: 'text', text: value });

describe('the decoder of A2A tasks', () => {
  test('replays the records as the adapter does', () => {
    expect(decode(records, {})).toEqual(decode([{ snapshot: task }], {}));
    expect(decode(records, {})).toEqual({
      messages: [
        { role: 'user', parts: [text('Plan a trip'), { kind: 'file', label: 'map.png' }] },
        { role: 'assistant', parts: [text('Searching')] },
        {
          role: 'assistant',
          name: 'plan',
          parts: [text('Fly to Lisbon'), { kind: 'data', label: 'data', value: { nights: 3 } }],
        },
        { role: 'assistant', parts: [text('Book it?')] },
      ],
      questions: [{ value: 'Book it?' }],
      state: { state: 'input_required', metadata: { budget: 900, price: 640.5 } },
    });
  });

  test('shows why a task has failed', () => {
    const status = { state: 'TASK_STATE_FAILED', message: { parts: [{ text: 'Sold out' }] } };
    const transcript = decode([...records, { event: { statusUpdate: { status } } }], {});
    expect(transcript).toMatchObject({ error: 'Sold out', questions: [] });
  });

  test('accepts records of any shape', () => {
    const odd = [null, 1, 'a', [], { parts: 1, artifacts: [null], history: [7], metadata: [], status: 'x' }];
    for (const value of odd) {
      const events = [{ statusUpdate: value }, { artifactUpdate: { artifact: value, append: true } }];
      expect(() =>
        decode([value, { snapshot: value }, ...events.map((event) => ({ event }))], value),
      ).not.toThrow();
    }
  });
});
