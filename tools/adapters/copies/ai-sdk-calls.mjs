// Each turn is a run, which a worker answers before the call returns.
import { chatRoute, eraseChat, readChat, runChat } from '@agentstate/ai-sdk';
import { simulateReadableStream } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';

const chunks = [
  { type: 'text-start', id: '0' },
  { type: 'text-delta', id: '0', delta: 'Noted.' },
  { type: 'text-end', id: '0' },
  { type: 'finish', finishReason: { unified: 'stop' }, usage: { inputTokens: {}, outputTokens: {} } },
];
const model = new MockLanguageModelV4({
  doStream: async () => ({ stream: simulateReadableStream({ chunks }) }),
});

export async function say(client, options, name, text) {
  const id = `message-${(await read(client, options, name)).length}`;
  const body = JSON.stringify({
    id: name,
    messages: [{ id, role: 'user', parts: [{ type: 'text', text }] }],
  });
  const route = chatRoute(client, { authorize: () => true, ...options });
  const headers = { 'content-type': 'application/json' };
  const response = await route(new Request('http://127.0.0.1/api/chat', { method: 'POST', headers, body }));
  const answered = new AbortController();
  const worker = client
    .runs(options.namespace)
    .serve(runChat(client, { model }), { signal: answered.signal });
  await response.text();
  answered.abort();
  await worker;
}

export const read = async (client, { namespace }, name) => (await readChat(client, namespace, name)).messages;

export const erase = async (client, { namespace }, name) =>
  (await eraseChat(client, namespace, name, { wait: true }))[1].id;
