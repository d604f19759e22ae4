// Goal: earlier sessions join lists and searches, and concurrent changes win. Method: store their untyped objects.
import { randomUUID } from 'node:crypto';
import { Client } from '@agentstate/client';
import { listSessions, searchSessions, segment } from '@agentstate/client/session-log';
import { AgentStateSession, backfillSessions } from '@agentstate/openai-agents';

const client = new Client();
const ITEMS = [
  { role: 'user', content: 'kettle' },
  { type: 'function_call', callId: '1' },
];

async function earlier(...names: string[]): Promise<string> {
  const objects = client.namespace(randomUUID());
  for (const name of names.map(segment)) {
    for (const [at, item] of ITEMS.entries())
      await objects.put({ id: `${name}/log/g/chunk/${at}`, body: { text: JSON.stringify([item]) } });
    await objects.put({ id: `${name}/head`, body: { format: 1, generation: 'g', length: 2 } });
  }
  return objects.name;
}

test('earlier sessions are listed and found', async () => {
  const namespace = await earlier('corrupt', 'a b', 'old', 'continued');
  const open = (sessionId: string) => new AgentStateSession(client, { namespace, sessionId });
  await client.patch(namespace, 'corrupt/log/g/chunk/0', { body: { text: '[' } });
  await open('continued').addItems([{ role: 'user', content: 'pot' }]);
  expect(await backfillSessions(client, namespace)).toBe(2);
  for (const count of [1, 0])
    expect(await backfillSessions(client, namespace, { sessionIds: ['a b'] })).toBe(count);
  const [latest] = await listSessions(client, namespace, { limit: 1 });
  expect(await listSessions(client, namespace, { activeBefore: latest!.updatedAt })).toMatchObject(
    ['old', 'a b'].map((sessionId) => ({ sessionId, status: 'waiting', lastMessage: { text: 'kettle' } })),
  );
  expect(await searchSessions(client, namespace, 'kettle')).toHaveLength(3);
  expect(await open('old').getItems()).toEqual(ITEMS);
});

describe.each(['"words"', '"active_at"'])('before the write of %s', (write) => {
  test.each(['clearSession', 'popItem'] as const)('%s wins', async (other) => {
    const namespace = await earlier('s');
    let stored: unknown;
    const send: typeof fetch = async (url, request) => {
      if (!stored && (request?.body as string | undefined)?.includes(write)) {
        await new AgentStateSession(client, { namespace, sessionId: 's', ttlMinutes: 5 })[other]();
        stored = await client.list(namespace).all();
      }
      return fetch(url, request);
    };
    expect(await backfillSessions(new Client({ fetch: send }), namespace)).toBe(0);
    expect(await client.list(namespace).all()).toEqual(stored);
  });
});
