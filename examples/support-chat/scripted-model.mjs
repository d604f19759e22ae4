// Takes the place of a real model, so that the example needs no key.
import { randomUUID } from 'node:crypto';
import { simulateReadableStream } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';

const WORD_MS = 70;
const TEXTS = {
  looking: 'I am sorry to hear that. Let me look at your order.',
  found: 'Your kettle is still under warranty, so I can refund the full price.',
  paid: 'Done! The 40 euros will be back on your card within three days. You can keep the kettle.',
  denied: 'All right, I have not refunded the order. Is there anything else that I can do?',
  descaling:
    'Fill the kettle halfway with equal parts of water and white vinegar, and bring it to a boil. Unplug it, and let it ' +
    'stand for half an hour, while the acid dissolves the limescale. Pour everything out, and wipe the inside with a ' +
    'soft sponge. Then boil fresh water twice and discard it, so that your next tea does not taste like a salad. If ' +
    'your water is hard, repeat this once a month.',
  photo: 'Thank you for the photo. If the kettle leaks, ask me for a refund.',
  other: 'I am a scripted model with two subjects. Ask me for a refund, or how to descale your kettle.',
};

/** @type {(prompt: { role: string, content: any[] }[]) => { text: string, toolName?: string, input?: object }} */
function replyTo(prompt) {
  const { content } = prompt.at(-1);
  const result = content.find(({ type }) => type === 'tool-result');
  if (result?.toolName === 'refund')
    return { text: result.output.value === 'paid' ? TEXTS.paid : TEXTS.denied };
  if (result) return { text: TEXTS.found, toolName: 'refund', input: { order: 4211, euros: 40 } };
  if (content.some(({ type }) => type === 'file')) return { text: TEXTS.photo };
  const question = content.map(({ text }) => text).join(' ');
  if (/refund|leak|broke/i.test(question))
    return { text: TEXTS.looking, toolName: 'look_up_order', input: { order: 4211 } };
  return { text: /scale|clean/i.test(question) ? TEXTS.descaling : TEXTS.other };
}

export const scriptedModel = new MockLanguageModelV4({
  async doStream({ prompt }) {
    const { text, toolName, input } = replyTo(prompt);
    const call = { type: 'tool-call', toolCallId: randomUUID(), toolName, input: JSON.stringify(input) };
    const chunks = [
      { type: 'text-start', id: 'text' },
      ...text.split(/(?= )/).map((delta) => ({ type: 'text-delta', id: 'text', delta })),
      { type: 'text-end', id: 'text' },
      ...(toolName ? [call] : []),
      {
        type: 'finish',
        finishReason: { unified: toolName ? 'tool-calls' : 'stop' },
        usage: { inputTokens: {}, outputTokens: {} },
      },
    ];
    return { stream: simulateReadableStream({ chunks, chunkDelayInMs: WORD_MS }) };
  },
});
