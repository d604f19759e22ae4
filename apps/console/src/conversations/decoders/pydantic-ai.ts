// The entries of Pydantic AI. The log has all branches, and the record names the end of the current one.
import { at, listAt, parsed, textAt, usageOf } from '../fields';
import type { DecodeItems, Message, Part, Role } from '../transcript';

export const decode: DecodeItems = (items, head) => {
  const record = parsed(textAt(head, 'record')) ?? at(items.at(-1), 'record');
  const history = historyOf(items, textAt(record, 'head_id'));
  const questions = (kind: string, request: string): { value: string; callId?: string }[] =>
    listAt(record, 'deferred_tool_requests', kind).map((call) => ({
      value: `${request} \`${textAt(call, 'tool_name')}\`?`,
      callId: textAt(call, 'tool_call_id'),
    }));
  const details = ['title', 'metadata', 'forked_from'].flatMap((key) => {
    const value = at(record, key);
    return value ? [[key, value] as const] : [];
  });
  return {
    messages: history.flatMap(messagesOf),
    questions: [
      ...questions('approvals', 'Approve the call of'),
      ...questions('calls', 'What is the result of'),
    ],
    error: textAt(history.at(-1), 'state') === 'interrupted' ? 'The last run was interrupted.' : undefined,
    state: details.length > 0 ? Object.fromEntries(details) : undefined,
  };
};

function historyOf(items: readonly unknown[], last: string | undefined): unknown[] {
  const entries = new Map(items.map((item) => [textAt(item, 'id'), item]));
  const messages: unknown[] = [];
  for (let id = last; id !== undefined && entries.has(id);) {
    const entry = entries.get(id);
    // Corrupt entries can form a cycle.
    entries.delete(id);
    messages.push(at(entry, 'message'));
    id = textAt(entry, 'parent_id');
  }
  return messages.reverse();
}

/** The parts of a request have different authors. */
function messagesOf(message: unknown): Message[] {
  const parts = listAt(message, 'parts');
  if (textAt(message, 'kind') !== 'response')
    return parts.map((part) => ({ role: roleOf(part), parts: partsOf(part), ts: textAt(part, 'timestamp') }));
  const usage = usageOf(at(message, 'usage'), 'input_tokens', 'output_tokens');
  const [model, ts] = [textAt(message, 'model_name'), textAt(message, 'timestamp')];
  return [{ role: 'assistant', parts: parts.flatMap(partsOf), model, usage, ts }];
}

function roleOf(part: unknown): Role {
  if (textAt(part, 'part_kind') === 'user-prompt') return 'user';
  return textAt(part, 'tool_name') === undefined ? 'system' : 'tool';
}

function partsOf(part: unknown): Part[] {
  const kind = textAt(part, 'part_kind') ?? 'part';
  const [id, name] = [textAt(part, 'tool_call_id') ?? '', textAt(part, 'tool_name')];
  const content = at(part, 'content');
  if (name !== undefined) {
    if (kind.endsWith('tool-call')) return [{ kind: 'call', id, name, input: at(part, 'args') }];
    const isError = kind === 'retry-prompt' || (textAt(part, 'outcome') ?? 'success') !== 'success';
    return [{ kind: 'result', id, output: content, isError }];
  }
  if (!['system-prompt', 'user-prompt', 'text', 'thinking', 'file'].includes(kind))
    return [{ kind: 'data', label: kind, value: part }];
  return [content].flat().flatMap((block): Part[] => {
    const text = typeof block === 'string' ? block : textAt(block, 'content');
    if (text === undefined)
      return [{ kind: 'file', label: textAt(block, 'media_type') ?? textAt(block, 'kind') ?? 'file' }];
    return text === '' ? [] : [{ kind: kind === 'thinking' ? 'reasoning' : 'text', text }];
  });
}
