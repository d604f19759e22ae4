// The transcripts of the Claude Agent SDK. Most kinds of their entries are bookkeeping, and appear only in the download.
import { at, numberAt, textAt } from '../fields';
import type { DecodeItems, Message, Question, Usage } from '../transcript';
import { partsOf } from './content';

export const decode: DecodeItems = (entries) => {
  const messages: Message[] = [];
  const open = new Map<string, Question>();
  let error: string | undefined;
  let responseId: string | undefined;
  for (const entry of entries) {
    const attachment = at(entry, 'attachment');
    if (textAt(attachment, 'type') === 'hook_deferred_tool') {
      const callId = textAt(attachment, 'toolUseID') ?? '';
      open.set(callId, { value: `Approve the call of \`${textAt(attachment, 'toolName')}\`?`, callId });
    }
    const message = messageOf(entry);
    if (!message) continue;
    const [first] = message.parts;
    error = at(entry, 'isApiErrorMessage') === true && first?.kind === 'text' ? first.text : undefined;
    for (const part of message.parts) if (part.kind === 'result') open.delete(part.id);
    if (message.role === 'user' && first?.kind === 'text') open.clear();
    // Each block of a response is an entry, and repeats the usage so far.
    const id = textAt(entry, 'message', 'id');
    if (id !== undefined && id === responseId) {
      const earlier = messages.findLastIndex(({ role }) => role === 'assistant');
      if (earlier >= 0) messages[earlier] = { ...messages[earlier]!, usage: undefined };
    }
    responseId = id ?? responseId;
    messages.push(message);
  }
  return { messages, questions: [...open.values()], error };
};

function messageOf(entry: unknown): Message | undefined {
  const type = textAt(entry, 'type');
  if (type !== 'user' && type !== 'assistant') return undefined;
  const message = at(entry, 'message');
  const isGenerated = at(entry, 'isMeta') === true || at(entry, 'isCompactSummary') === true;
  return {
    role: isGenerated ? 'system' : type,
    parts: partsOf(at(message, 'content')),
    model: textAt(message, 'model'),
    usage: usageOf(at(message, 'usage')),
    ts: textAt(entry, 'timestamp'),
  };
}

/** Anthropic counts cached input separately. */
function usageOf(usage: unknown): Usage | undefined {
  const count = (kind: string): number => numberAt(usage, `${kind}_tokens`) ?? 0;
  const input = count('input') + count('cache_read_input') + count('cache_creation_input');
  return input + count('output') > 0 ? { input, output: count('output') } : undefined;
}
