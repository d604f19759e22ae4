export { runAgent, type RunAgentOptions } from './run-agent.js';
export { AgentStateSession, type AgentStateSessionOptions, backfillSessions } from './session.js';
