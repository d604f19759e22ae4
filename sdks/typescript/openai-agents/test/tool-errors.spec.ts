// Goal: the errors of tools reach the worker, a retry policy or the model. Method: a payment provider fails.
import { randomUUID } from 'node:crypto';
import { RetryLater } from '@agentstate/client';
import { runAgent } from '@agentstate/openai-agents';
import * as sdk from '@openai/agents-core';
import { z } from 'zod';
import { type Adapter, client, QUICKLY, Shop, testToolErrors, testToolRetries, type Tools } from './shop.js';

sdk.setTracingDisabled(true);

/** The results that a model has last got. */
let results: unknown[] = [];

function outputOf({ input, tools }: sdk.ModelRequest): sdk.protocol.OutputModelItem[] {
  const items = typeof input === 'string' ? [] : input;
  results = items.flatMap((item) => (item.type === 'function_call_result' ? item.output : []));
  if (results.length > 0) return [{ ...sdk.assistant('Done.'), id: randomUUID() }];
  return tools.map(({ name }) => ({
    type: 'function_call',
    callId: name,
    name,
    arguments: '{"input":"go"}',
  }));
}

const model: sdk.Model = {
  getResponse: (request) => Promise.resolve({ output: outputOf(request), usage: new sdk.Usage() }),
  async *getStreamedResponse(request) {
    const output = await Promise.resolve(outputOf(request));
    if (results.length > 0) yield { type: 'output_text_delta', delta: 'Done.' };
    const usage = { inputTokens: 1, outputTokens: 1, totalTokens: 2 };
    yield { type: 'response_done', response: { id: randomUUID(), usage, output } };
  },
};

function agentOf(tools: Tools, options: object = {}): sdk.Agent {
  const parameters = z.object({ input: z.string() });
  const all = Object.entries(tools).map(([name, call]) =>
    sdk.tool({ name, description: name, parameters, execute: () => call(), ...options }),
  );
  return new sdk.Agent({ name: 'shop', model, tools: all });
}

const adapterOf = (create: (tools: Tools) => sdk.Agent): Adapter => ({
  input: 'refund',
  handlerOf: (_, tools, retry) => runAgent(create(tools), client, { retry }),
});

describe('function tools', () => {
  testToolErrors(adapterOf(agentOf));
  testToolRetries(adapterOf(agentOf));

  test.each([
    [undefined, undefined],
    [60_000, undefined],
    [60_000, { ...QUICKLY, attempts: 2 }],
  ])('only other errors reach an errorFunction; timeoutMs %s, policy %j', async (timeoutMs, retry) => {
    const shop = new Shop(new RetryLater(0.01), new Error('declined'));
    const errorFunction = vi.fn((_: unknown, error: Error) => `Sorry: ${error.message}`);
    const adapter = adapterOf((tools) => agentOf(tools, { errorFunction, timeoutMs }));
    expect((await shop.serve(adapter, { pay: shop.pay }, {}, retry)).status).toBe('done');
    expect([results, errorFunction.mock.calls.length]).toEqual([
      [{ type: 'text', text: 'Sorry: declined' }],
      1,
    ]);
  });

  test('a tool can catch RetryLater', async () => {
    const shop = new Shop(new RetryLater(0.01));
    const run = await shop.serve(adapterOf(agentOf), { pay: () => shop.pay().catch(() => 'later') });
    expect([run.attempts, results]).toEqual([1, [{ type: 'text', text: 'later' }]]);
  });
});

describe('an agent as a tool', () => {
  const clerkOf = (tools: Tools): sdk.Tool => agentOf(tools).asTool({ toolName: 'clerk' });
  testToolErrors(adapterOf((tools) => new sdk.Agent({ name: 'outer', model, tools: [clerkOf(tools)] })));
});

describe('an agent inside a tool', () => {
  const clerkOf = (tools: Tools) => async () => (await sdk.run(agentOf(tools), 'go')).finalOutput;
  testToolErrors(adapterOf((tools) => agentOf({ clerk: clerkOf(tools) })));
});
