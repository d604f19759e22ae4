// Looks up an order, and stops at a refund that a hook defers.
import { AgentStateSessionStore } from '@agentstate/claude-agent-sdk';
import { Client } from '@agentstate/client';
import { createSdkMcpServer, query, tool } from '@anthropic-ai/claude-agent-sdk';

const tools = Object.entries({ look_up_order: 'The order was lost in transit', refund: 'Refunded' }).map(
  ([name, text]) => tool(name, name, {}, async () => ({ content: [{ type: 'text', text }] })),
);
const defer = async () => ({
  hookSpecificOutput: { hookEventName: 'PreToolUse', permissionDecision: 'defer' },
});

const options = {
  sessionStore: new AgentStateSessionStore(new Client(process.env.AGENTSTATE_ENDPOINT)),
  tools: [],
  mcpServers: { shop: createSdkMcpServer({ name: 'shop', tools }) },
  allowedTools: ['mcp__shop__look_up_order'],
  hooks: { PreToolUse: [{ matcher: 'mcp__shop__refund', hooks: [defer] }] },
  maxTurns: 3,
};
for await (const message of query({ prompt: 'Where is order 4211?', options })) console.log(message.type);
