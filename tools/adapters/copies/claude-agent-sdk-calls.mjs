// Each turn ends with a call that has no result yet, and also extends the transcript of a subagent.
import { AgentStateSessionStore } from '@agentstate/claude-agent-sdk';

const CALL = { type: 'assistant', message: { content: [{ type: 'tool_use', id: 'call', name: 'refund' }] } };

function keysOf(sessionId) {
  const main = { projectKey: 'shop', sessionId };
  return [main, { ...main, subpath: 'subagents/carrier' }];
}

export async function say(client, options, name, text) {
  for (const key of keysOf(name))
    await new AgentStateSessionStore(client, options).append(key, [
      { type: 'user', message: { content: text } },
      CALL,
    ]);
}

export const read = (client, options, name) =>
  Promise.all(keysOf(name).map((key) => new AgentStateSessionStore(client, options).load(key)));

export const erase = async (client, options, name) =>
  (await new AgentStateSessionStore(client, options).erase(keysOf(name)[0])).id;
