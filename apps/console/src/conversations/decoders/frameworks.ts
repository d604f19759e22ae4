// The frameworks that use the session log, by the tag `framework` of their heads.
import type { DecodeItems } from '../transcript';

type Framework = readonly [title: string, load: () => Promise<{ readonly decode: DecodeItems }>];

export const FRAMEWORKS = new Map<string, Framework>([
  ['a2a', ['A2A', () => import('./a2a')]],
  ['ai-sdk', ['AI SDK', () => import('./ai-sdk')]],
  ['claude-agent-sdk', ['Claude Agent SDK', () => import('./claude-agent-sdk')]],
  ['google-adk', ['Google ADK', () => import('./google-adk')]],
  ['openai-agents', ['OpenAI Agents', () => import('./openai-agents')]],
  ['pydantic-ai', ['Pydantic AI', () => import('./pydantic-ai')]],
]);
