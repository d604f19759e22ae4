// Describes the items of one append for lists and searches.
import { type Change, textOf } from '@agentstate/client/session-log';
import type { AgentInputItem } from '@openai/agents-core';

/** The items that can need an approval. Other calls, such as web searches, contain their results. */
const REQUESTS = new Set<unknown>([
  'function_call',
  'shell_call',
  'apply_patch_call',
  'mcp_approval_request',
]);

interface Fields {
  readonly type?: string;
  readonly role?: string;
  readonly content?: unknown;
  readonly output?: unknown;
  readonly id?: string;
  readonly callId?: string;
  readonly name?: string;
  readonly providerData?: { readonly id?: string; readonly approval_request_id?: string };
}

/** The SDK appends a call together with its result, unless the run stops for an approval. */
export function summaryOf(items: readonly AgentInputItem[]): Pick<Change, 'messages' | 'status'> {
  const pending = new Set<string | undefined>();
  const messages = (items as readonly (Fields | null)[]).map((item) => {
    const { type, name, role, content, output, callId, id, providerData } = item ?? {};
    const call = callId ?? providerData?.approval_request_id ?? providerData?.id ?? id;
    if (REQUESTS.has(type === 'hosted_tool_call' ? name : type)) pending.add(call);
    else pending.delete(call);
    return { role: String(role ?? (output ? 'tool' : 'assistant')), text: textOf(content ?? output) };
  });
  return { messages, status: pending.size > 0 ? 'waiting' : 'idle' };
}
