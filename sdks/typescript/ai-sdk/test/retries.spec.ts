// Goal: the successor of a failed run continues its turn, and the chat shows that turn once. Method: a broken worker
// fails a run in the middle of its answer, or before its model starts.
import { RunFailed } from '@agentstate/client';
import { runChat } from '@agentstate/ai-sdk';
import { type Application, applications, client, linesOf, until } from './application.js';

const create = applications();
const message = (id: string, text: string) => ({
  message: { id, role: 'user', parts: [{ type: 'text', text }] },
});

/** Sends a message, and lets its run fail. */
async function failed(app: Application, text: string, before?: () => Promise<void>): Promise<string> {
  const { id } = await app.runs.send('chat', message('first', text) as never);
  await before?.();
  const stop = new AbortController();
  const handler = runChat(client, () => Promise.reject(new RunFailed('down')));
  const serving = app.runs.serve(handler, { signal: stop.signal, onError: () => undefined });
  expect((await app.runs.wait(id)).status).toBe('failed');
  stop.abort();
  await serving;
  return id;
}

test.each([true, false])(
  'a successor repeats no finished step; the chat was loaded: %s',
  async (isLoaded) => {
    const app = create();
    const text = 'One @look | Two ... three';
    const id = await failed(app, text, async () => {
      const shutDown = app.worker();
      await until(() => expect(app.modelCalls).toHaveLength(2));
      await shutDown();
    });
    if (isLoaded) expect((await app.read()).status).toBe('failed');
    app.open();
    const successor = await app.runs.retry(id);
    expect(await app.read()).toMatchObject({ status: 'answering', messages: { length: 2 } });
    const page = app.followingPage();
    app.worker();
    expect((await app.runs.wait(successor.id)).status).toBe('done');
    const lines = [`user: ${text}`, 'assistant: One [look output-available] Two three'];
    await app.stores(...lines);
    await page.shows(...lines);
    expect([app.toolCalls, (await app.read()).status]).toEqual([['look'], 'idle']);
    expect(app.modelCalls.filter((script) => script.startsWith('One'))).toHaveLength(1);
  },
);

test('a successor answers before the messages that were queued behind the failed run', async () => {
  const app = create();
  const id = await failed(app, 'Hello');
  await app.runs.send('chat', message('second', 'Again') as never);
  await app.runs.retry(id);
  expect(linesOf((await app.read()).messages)).toEqual([
    'user: Hello',
    'assistant:',
    'user: Again',
    'assistant:',
  ]);
  app.worker();
  await app.stores('user: Hello', 'assistant: Hello', 'user: Again', 'assistant: Again');
});

test('a successor removes no message that was stopped after the failure', async () => {
  const app = create();
  const id = await failed(app, 'Hello');
  await app.runs.stop((await app.runs.send('chat', message('second', 'Again') as never)).id);
  await app.read();
  await app.runs.retry(id);
  app.worker();
  await until(async () => expect((await app.read()).status).toBe('idle'));
  await app.stores('user: Hello', 'user: Again', 'user: Hello', 'assistant: Hello');
});
