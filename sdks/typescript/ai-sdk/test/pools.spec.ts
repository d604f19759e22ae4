// Goal: one handler serves all tenants of a pool. Method: two applications use the same id for their chats.
import { randomUUID } from 'node:crypto';
import { chatRoute, readChat, runChat } from '@agentstate/ai-sdk';
import { applications, client, linesOf, until } from './application.js';

const create = applications();

test('each chat stays in the namespace of its run', async () => {
  const prefix = `${randomUUID()}/`;
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  void client
    .runs(`${prefix}*`)
    .serve(runChat(client, create().answer()), { concurrency: 2, signal: stop.signal });
  const tenants = ['ada', 'bob'];
  await Promise.all(
    tenants.map((text) =>
      create({ namespace: prefix + text })
        .page({ id: 'chat' })
        .sendMessage({ text }),
    ),
  );
  for (const name of tenants)
    await until(async () => {
      const lines = linesOf((await readChat(client, prefix + name, 'chat')).messages);
      expect(lines).toEqual([expect.stringContaining(name), expect.stringContaining(name)]);
    });
  expect(() => chatRoute(client, { namespace: `${prefix}*`, authorize: () => true })).toThrow('pattern');
});
