// Goal: threads of format 1 join lists and searches, and concurrent changes win. Method: store copies of the golden
// thread, and run other calls before a write of the backfill.
import { Client } from '@agentstate/client';
import { AgentStateSaver, type ListThreadsOptions } from '@agentstate/langgraph';
import golden from './golden-threads.json' with { type: 'json' };
import { client, emptySaver, history, interleaved, put, THREAD } from './threads.js';

async function earlier(namespace: string, thread_id: string, fields = {}): Promise<void> {
  for (const { id, type, body } of golden['1'])
    await client.namespace(namespace).put({
      id: id.replace('/t/', `/${thread_id}/`),
      type,
      body: type === 'langgraph.checkpoint' ? { ...body, thread_id, ...fields } : body,
    });
}

const ids = async (saver: AgentStateSaver, options?: ListThreadsOptions) =>
  (await saver.listThreads(options)).map(({ threadId }) => threadId).join('');

it('adds the readable threads in the first list', async () => {
  const { saver, namespace } = emptySaver({ ttlMinutes: 5 });
  await earlier(namespace, 'a', { type: 'msgpack' });
  await earlier(namespace, 'b', { data: 'AAAA' });
  await earlier(namespace, 'c');
  const objects = await client.count(namespace);
  expect(await (await saver.claimWriteOwnership('other')).listThreads({ status: 'waiting' })).toMatchObject([
    { threadId: 'c', lastMessage: { text: 'turn 2' }, expiresAt: undefined },
  ]);
  expect(await saver.searchThreads('turn')).toHaveLength(1);
  expect([await saver.backfillThreads(), await client.count(namespace)]).toEqual([0, objects + 1]);
  let requests = 0;
  const later = interleaved({ namespace }, () => requests++);
  expect([await ids(later), requests, await ids(later), requests]).toEqual(['c', 3, 'c', 4]);
});

it('lists threads by the time of their last write', async () => {
  const { saver, namespace } = emptySaver();
  for (const id of 'ba') await earlier(namespace, id);
  await put(saver, await put(saver, THREAD));
  const [t, a] = await saver.listThreads();
  const lists = [{}, { limit: 1 }, { activeAfter: a!.updatedAt }, { activeBefore: t!.updatedAt }];
  expect(await Promise.all(lists.map((options) => ids(saver, options)))).toEqual(['tab', 't', 't', 'ab']);
});

it.each(['deletion', 'write with expiry'])('changes no head after a concurrent %s', async (other) => {
  const { saver, namespace } = emptySaver({ ttlMinutes: 5 });
  await earlier(namespace, 't');
  const { config } = (await history(saver))[0]!;
  let stored: unknown;
  const slow = interleaved({ namespace }, async (route) => {
    if (route !== 'batch' || stored) return;
    await (other === 'deletion' ? saver.deleteThread('t') : saver.putWrites(config, [['a', 1]], 'task'));
    stored = await client.list(namespace).all();
  });
  expect(await slow.backfillThreads()).toBe(0);
  expect(await client.list(namespace).all()).toEqual(stored);
});

it.each(['"backfilled"', 'thread/b/v/'])(
  'continues after a gateway has refused a request with %s',
  async (text) => {
    const { saver, namespace } = emptySaver();
    for (const id of 'ab') await earlier(namespace, id);
    const send: typeof fetch = async (url, request) =>
      [text, 'thread/b/'].every((part) => (request?.body as string).includes(part))
        ? new Response('', { status: 403 })
        : fetch(url, request);
    expect(await ids(new AgentStateSaver(new Client({ fetch: send }), { namespace }))).toBe('a');
    expect(await ids(saver)).toBe('ba');
  },
);
