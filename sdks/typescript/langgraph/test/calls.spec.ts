// Goal: calls keep their meaning beside timeouts and each other.
import { Client } from '@agentstate/client';
import { AgentStateSaver, AgentStateStore } from '@agentstate/langgraph';
import { client, emptySaver, noise, put, THREAD } from './threads.js';

it('applies the writes of an item in the order of their calls', async () => {
  const store = new AgentStateStore(client, { namespace: emptySaver().namespace });
  const large = { text: 'x'.repeat(2_000_000) };
  await Promise.all([store.put(['a'], 'b', large), store.put(['a'], 'b', { text: 'last' })]);
  expect((await store.get(['a'], 'b'))?.value).toEqual({ text: 'last' });
  await Promise.all([store.put(['a'], 'b', large), store.delete(['a'], 'b')]);
  expect(await store.get(['a'], 'b')).toBeNull();
});

it('does not restore a deleted thread with a put that has timed out', async () => {
  const { namespace } = emptySaver();
  let late: (() => Promise<Response>) | undefined;
  const send: typeof fetch = (url, request) => {
    if (late || !(url as string).endsWith('/batch')) return fetch(url, request);
    late = () => fetch(url, { ...request, signal: null });
    return Promise.reject(new Error('timeout'));
  };
  const saver = new AgentStateSaver(new Client({ fetch: send, retry: { maxRetries: 0 } }), { namespace });
  await expect(put(saver, THREAD)).rejects.toThrow('no response');
  await saver.deleteThread('t');
  expect([(await late?.())?.status, await client.count(namespace)]).toEqual([422, 0]);
});

it('does not restore a deleted thread with a put that is still running', async () => {
  const { saver, namespace } = emptySaver();
  await Promise.all([put(saver, THREAD, { a: noise(0, 300_000) }), saver.deleteThread('t')]);
  expect(await client.count(namespace)).toBe(0);
});
