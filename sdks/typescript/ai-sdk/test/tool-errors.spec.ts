// Goal: the errors of tools reach the worker, a retry policy or the model, and a page shows only the last try. Method: a
// payment provider fails.
import { runChat } from '@agentstate/ai-sdk';
import { currentRun } from '@agentstate/client';
import { isStepCount, streamText, tool } from 'ai';
import { z } from 'zod';
import { Application, applications } from './application.js';
import { type Adapter, client, QUICKLY, Shop, testToolErrors, testToolRetries, type Tools } from './shop.js';

const create = applications();
const { model } = new Application().answer();
const toolsOf = (tools: Tools) =>
  Object.fromEntries(
    Object.entries(tools).map(([name, call]) => [
      name,
      tool({ inputSchema: z.object({}), execute: () => call() }),
    ]),
  );

/** The call of a missing tool gets an error as its result. */
const adapterOf = (script: string, served: (tools: Tools) => Tools): Adapter => ({
  input: { message: { id: 'first', role: 'user', parts: [{ type: 'text', text: script }] } },
  handlerOf: (_, tools, retry) =>
    runChat(
      client,
      { model, tools: toolsOf(served(tools)), stopWhen: isStepCount(5) },
      { retry, onError: () => 'Sorry.' },
    ),
});

describe('tools', () => {
  const adapter = adapterOf('@pay @look | Done.', (tools) => tools);
  testToolErrors(adapter);
  testToolRetries(adapter);
});

describe('an agent inside a tool', () => {
  const clerkOf = (tools: Tools) => async () =>
    streamText({ model, tools: toolsOf(tools), prompt: '@pay @look' }).text;
  testToolErrors(adapterOf('@clerk | Done.', (tools) => ({ clerk: clerkOf(tools) })));
});

describe.each([60, 0])('with suspendAfterSeconds %i, a page', (suspendAfterSeconds) => {
  test.each(['pay', 'refund'])(
    'keeps the rest of the step when the tool %s is called again',
    async (name) => {
      const app = Object.assign(create(), { suspendAfterSeconds });
      const shop = new Shop(new Error('down'));
      const pay = async (): Promise<string> => {
        await currentRun()!.emit({ type: 'data-note', data: 'Checking.' });
        return currentRun()!.once('pay', shop.payDirectly, { retry: QUICKLY });
      };
      app.worker({ tools: { ...app.answer().tools, ...toolsOf({ [name]: pay }) } });
      const page = app.page();
      const text = `One @${name} @look | Two`;
      await page.sendMessage({ text });
      for (const id of page.approvalIds) await page.addToolApprovalResponse({ id, approved: true });
      await page.shows(
        `user: ${text}`,
        `assistant: One [${name} output-available] [look output-available] Two`,
      );
      const notes = page.lastMessage?.parts.flatMap((part) => ('data' in part ? part.data : []));
      expect([notes, shop.keys.length]).toEqual([['Checking.', 'Paying. '], 2]);
    },
  );
});
