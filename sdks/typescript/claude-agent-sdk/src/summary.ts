// Describes the entries of one append for lists and searches.
import { type Change, type Message, type SessionStatus, textOf } from '@agentstate/client/session-log';
import type { SessionStoreEntry } from '@anthropic-ai/claude-agent-sdk';

interface Fields {
  readonly type: string;
  readonly message?: { readonly role?: string; readonly content?: unknown } | null;
  readonly attachment?: { readonly type?: string } | null;
  readonly isApiErrorMessage?: boolean;
}

/** A hook that defers a tool call ends the run, which leaves an attachment after the last message. */
export function summaryOf(
  entries: readonly SessionStoreEntry[],
  before: SessionStatus,
): Pick<Change, 'messages' | 'status'> {
  const messages: Message[] = [];
  let status = before;
  for (const { type, message, attachment, isApiErrorMessage } of entries as readonly Fields[]) {
    if (message) messages.push({ role: String(message.role), text: textOf(message.content) });
    if (attachment?.type === 'hook_deferred_tool') status = 'waiting';
    else if (type === 'user' || type === 'assistant') status = isApiErrorMessage === true ? 'failed' : 'idle';
  }
  return { messages, status };
}
