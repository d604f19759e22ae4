// Answers the messages of all chats. main.mjs starts two of these.
import { runChat } from '@agentstate/ai-sdk';
import { Client, currentRun } from '@agentstate/client';
import { anthropic } from '@ai-sdk/anthropic';
import { isStepCount, tool } from 'ai';
import { z } from 'zod';
import { scriptedModel } from './scripted-model.mjs';

const [name] = process.argv.slice(2);
const client = new Client();

const tools = {
  look_up_order: tool({
    description: 'Returns an order of the customer.',
    inputSchema: z.object({ order: z.number() }),
    execute: ({ order }) => ({ order, item: 'kettle', euros: 40, status: 'delivered' }),
  }),
  refund: tool({
    description: 'Refunds an order.',
    inputSchema: z.object({ order: z.number(), euros: z.number() }),
    execute: ({ order, euros }) =>
      // A real shop would pass the key to its payment provider, in case the worker dies during the payment.
      currentRun().once(`refund-${order}`, (idempotencyKey) => {
        console.log(`${name} pays ${euros} euros for order ${order}, with the key ${idempotencyKey}`);
        return 'paid';
      }),
  }),
};

const handler = runChat(
  client,
  {
    model: process.env.ANTHROPIC_API_KEY ? anthropic('claude-haiku-4-5') : scriptedModel,
    instructions: 'You are the support of a kettle shop. The customer has order 4211. Write plain text.',
    tools,
    toolApproval: { refund: 'user-approval' },
    stopWhen: isStepCount(5),
  },
  {
    messageMetadata: ({ part }) =>
      ['text-start', 'tool-call'].includes(part.type) ? { worker: name } : undefined,
  },
);

// On SIGTERM, running model calls and tools finish, and the other worker continues their answers.
const stopping = new AbortController();
process.once('SIGTERM', () => stopping.abort());

// With the default of 15 seconds, the page would wait that long after a kill.
await client
  .runs('ai-sdk')
  .serve(handler, { owner: name, concurrency: 8, ttlSeconds: 2, signal: stopping.signal });
