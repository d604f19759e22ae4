// Goal: calls keep their meaning beside timeouts and each other.
import { AgentStateStore } from '@agentstate/langgraph';
import { client, emptySaver } from './threads.js';

it('applies the writes of an item in the order of their calls', async () => {
  const store = new AgentStateStore(client, { namespace: emptySaver().namespace });
  const large = { text: 'x'.repeat(2_000_000) };
  await Promise.all([store.put(['a'], 'b', large), store.put(['a'], 'b', { text: 'last' })]);
  expect((await store.get(['a'], 'b'))?.value).toEqual({ text: 'last' });
  await Promise.all([store.put(['a'], 'b', large), store.delete(['a'], 'b')]);
  expect(await store.get(['a'], 'b')).toBeNull();
});
