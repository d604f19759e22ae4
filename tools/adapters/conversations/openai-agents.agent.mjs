// Looks up an order, and stops at a refund that needs an approval.
import { Client } from '@agentstate/client';
import { AgentStateSession } from '@agentstate/openai-agents';
import { Agent, run, tool } from '@openai/agents';

const parameters = {
  type: 'object',
  properties: { order: { type: 'number' } },
  required: ['order'],
  additionalProperties: false,
};
const tools = [
  { name: 'look_up_order', execute: ({ order }) => `Order ${order} was lost in transit` },
  { name: 'refund', needsApproval: true, execute: ({ order }) => `Refunded order ${order}` },
].map((options) => tool({ description: options.name, parameters, ...options }));

const session = new AgentStateSession(new Client(process.env.AGENTSTATE_ENDPOINT), {
  sessionId: 'order-4211',
});
await run(new Agent({ name: 'Support', tools }), 'Where is order 4211?', { session });
