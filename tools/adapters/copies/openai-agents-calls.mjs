// Each turn ends with a call that has no result yet.
import { AgentStateSession } from '@agentstate/openai-agents';

const CALL = { type: 'function_call', callId: 'call', name: 'refund', arguments: '{}' };
const open = (client, options, sessionId) => new AgentStateSession(client, { sessionId, ...options });

export const say = (client, options, name, text) =>
  open(client, options, name).addItems([{ role: 'user', content: text }, CALL]);

export const read = (client, options, name) => open(client, options, name).getItems();

export const erase = async (client, options, name) => (await open(client, options, name).erase()).id;
