import { decode } from './ai-sdk';

/** Goal: the cases that the browser test of the support chat lacks. */
describe('the decoder of the AI SDK', () => {
  it('shows files, reasoning, failed and denied calls, and the error of the answer', () => {
    const call = { toolCallId: 'c', input: { order: 7 } };
    const items = [
      { role: 'user', parts: [{ type: 'file', filename: 'kettle.png', url: 'data:,' }] },
      {
        role: 'assistant',
        parts: [
          { type: 'step-start' },
          { type: 'custom', kind: 'anthropic.message_start' },
          { type: 'reasoning', text: 'It leaks.' },
          { type: 'dynamic-tool', toolName: 'look', state: 'output-error', errorText: 'No order', ...call },
          { type: 'tool-refund', state: 'output-denied', approval: { approved: false }, ...call },
        ],
      },
    ];
    expect(decode(items, { error: 'The answer has failed.' })).toMatchObject({
      messages: [
        { role: 'user', parts: [{ kind: 'file', label: 'kettle.png' }] },
        {
          role: 'assistant',
          parts: [
            { kind: 'reasoning', text: 'It leaks.' },
            { kind: 'call', name: 'look' },
            { kind: 'result', output: 'No order', isError: true },
            { kind: 'call', name: 'refund', input: { order: 7 } },
            { kind: 'result', output: 'Denied', isError: true },
          ],
        },
      ],
      questions: [],
      error: 'The answer has failed.',
    });
  });
});
