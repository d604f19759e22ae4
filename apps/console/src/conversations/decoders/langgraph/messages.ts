// LangChain's messages, in all forms that a state can hold: objects, dictionaries, pairs and texts.
import { at, listAt, textAt, usageOf } from '../../fields';
import type { Message, Part, Role } from '../../transcript';
import { callIdOf, callOf, outputOf, partsOf } from '../content';
import { isPlaceholder } from './serialized';

const ROLES: readonly (readonly [RegExp, Role])[] = [
  [/^(human|user$)/i, 'user'],
  [/^(ai|assistant)/i, 'assistant'],
  [/^(tool|function)$/, 'tool'],
];

const kindOf = (message: unknown): string | undefined => textAt(message, 'role') ?? textAt(message, 'type');

export const isMessage = (value: unknown): boolean =>
  kindOf(value) !== undefined && at(value, 'content') !== undefined;

export function messageOf(stored: unknown): Message {
  if (isPlaceholder(stored)) return { role: 'system', parts: partsOf(stored) };
  const [kind = 'user', content] = Array.isArray(stored)
    ? [textAt(stored, 0), at(stored, 1)]
    : [kindOf(stored), at(stored, 'content') ?? (kindOf(stored) ? undefined : stored)];
  const role = ROLES.find(([names]) => names.test(kind))?.[1] ?? 'system';
  if (role === 'tool') {
    const id = textAt(stored, 'tool_call_id') ?? '';
    const isError = at(stored, 'status') === 'error';
    return {
      role,
      name: textAt(stored, 'name'),
      parts: [{ kind: 'result', id, output: outputOf(content), isError }],
    };
  }
  const metadata = at(stored, 'response_metadata');
  return {
    role,
    parts: withCalls(stored, partsOf(content)),
    name: textAt(stored, 'name'),
    model: textAt(metadata, 'model_name') ?? textAt(metadata, 'model'),
    usage: usageOf(at(stored, 'usage_metadata'), 'input_tokens', 'output_tokens'),
  };
}

/** Some providers repeat their calls as blocks of the content. */
function withCalls(stored: unknown, content: readonly Part[]): Part[] {
  const calls = [...listAt(stored, 'tool_calls'), ...listAt(stored, 'invalid_tool_calls')];
  const ids = new Set(calls.map(callIdOf));
  const reasoning = textAt(stored, 'additional_kwargs', 'reasoning_content');
  return [
    ...(reasoning ? [{ kind: 'reasoning', text: reasoning } as const] : []),
    ...content.filter((part) => part.kind !== 'call' || !ids.has(part.id)),
    ...calls.map((call) => ({ ...callOf(at(call, 'function') ?? call), id: callIdOf(call) })),
  ];
}

/** An update is a message or a list of them. A pair of role and content is also a list. */
function messagesIn(update: unknown): unknown[] {
  const isPair =
    at(update, 'length') === 2 && /^(human|user|ai|assistant|system)$/.test(textAt(update, 0) ?? '');
  return isPair ? [update] : [update].flat();
}

/** Applies updates as LangGraph's `add_messages` does. A whole value keeps all its messages, even if their ids repeat. */
export function withUpdates(start: unknown, updates: readonly unknown[]): unknown[] {
  const messages = new Map<unknown, unknown>();
  for (const [index, update] of [start, ...updates].entries()) {
    const isMarked = at(update, 'value') !== undefined && !isMessage(update);
    const replacement = at(update, isMarked ? 'value' : '__overwrite__');
    if (replacement !== undefined) messages.clear();
    const listed = messagesIn(replacement ?? update ?? []);
    const isWhole = index === 0 || replacement !== undefined;
    const lastById = new Map(listed.map((message, position) => [textAt(message, 'id'), position]));
    for (const [position, message] of listed.entries()) {
      const id = textAt(message, 'id');
      const isRepeated = isWhole && lastById.get(id) !== position;
      if (kindOf(message) !== 'remove') messages.set(id === undefined || isRepeated ? Symbol() : id, message);
      else if (id === '__remove_all__') messages.clear();
      else messages.delete(id);
    }
  }
  return [...messages.values()];
}
