// The UI messages of the AI SDK. The part of a tool has the call, its approval and its result.
import { at, listAt, textAt } from '../fields';
import type { DecodeItems, Part } from '../transcript';
import { partsOf } from './content';

export const decode: DecodeItems = (items, head) => ({
  messages: items.map((message) => ({
    role: textAt(message, 'role') === 'user' ? 'user' : 'assistant',
    parts: listAt(message, 'parts').flatMap(shown),
  })),
  questions: listAt(items.at(-1), 'parts')
    .filter((part) => textAt(part, 'state') === 'approval-requested')
    .map((part) => ({
      value: `Approve the call of \`${toolOf(part)}\`?`,
      callId: textAt(part, 'toolCallId'),
    })),
  error: textAt(head, 'error'),
});

const toolOf = (part: unknown): string =>
  textAt(part, 'toolName') ?? textAt(part, 'type')?.replace(/^tool-/, '') ?? 'tool';

function shown(part: unknown): Part[] {
  const [type, id, text] = ['type', 'toolCallId', 'text'].map((name) => textAt(part, name));
  // A custom part has only a provider's bookkeeping, such as `anthropic.message_start`.
  if (type === 'step-start' || type === 'custom') return [];
  if (type === 'reasoning') return text ? [{ kind: 'reasoning', text }] : [];
  if (id === undefined) return partsOf(part);
  const call: Part = { kind: 'call', id, name: toolOf(part), input: at(part, 'input') };
  const state = textAt(part, 'state');
  if (!state?.startsWith('output-')) return [call];
  const isError = state !== 'output-available';
  const failure = textAt(part, 'errorText') ?? textAt(part, 'approval', 'reason') ?? 'Denied';
  return [call, { kind: 'result', id, output: isError ? failure : at(part, 'output'), isError }];
}
