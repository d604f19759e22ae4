// The content blocks of Anthropic, OpenAI and LangChain. Their names don't conflict, and LangChain passes on all of them.
import { at, listAt, textAt } from '../fields';
import type { Part } from '../transcript';

/** Converts a text, or a list of blocks. */
export function partsOf(content: unknown): Part[] {
  return (Array.isArray(content) ? content : [content]).flatMap((block) => partOf(block) ?? []);
}

function partOf(block: unknown): Part | undefined {
  if (block === undefined || block === null) return undefined;
  const type = textAt(block, 'type') ?? 'content';
  if (/thinking|reasoning/.test(type)) return reasoningOf(block);
  const text = typeof block === 'string' ? block : (textAt(block, 'text') ?? textAt(block, 'refusal'));
  if (text !== undefined) return text === '' ? undefined : { kind: 'text', text };
  if (/tool_use$|tool_call$|^function_call$/.test(type)) return callOf(block);
  if (type.endsWith('tool_result')) {
    const id = textAt(block, 'tool_use_id') ?? textAt(block, 'tool_call_id') ?? '';
    const output = outputOf(at(block, 'content') ?? at(block, 'output'));
    return { kind: 'result', id, output, isError: at(block, 'is_error') === true };
  }
  const media = /image|audio|video|file|document/.exec(type)?.[0];
  if (media) return { kind: 'file', label: textAt(block, 'filename') ?? textAt(block, 'title') ?? media };
  return { kind: 'data', label: type, value: block };
}

export const callIdOf = (item: unknown): string =>
  textAt(item, 'call_id') ?? textAt(item, 'callId') ?? textAt(item, 'id') ?? '';

export function callOf(call: unknown): Part {
  const keys = ['input', 'args', 'arguments', 'action', 'operation', 'queries', 'code'];
  const input = keys.map((key) => at(call, key)).find((value) => value !== undefined);
  const name = textAt(call, 'name') ?? textAt(call, 'type')?.replace(/_call$/, '') ?? 'tool';
  return { kind: 'call', id: callIdOf(call), name, input };
}

/** Returns `undefined` for reasoning that the provider has encrypted. */
export function reasoningOf(block: unknown): Part | undefined {
  const pieces = ['summary', 'content']
    .flatMap((key) => listAt(block, key))
    .map((one) => textAt(one, 'text'));
  const text = textAt(block, 'thinking') ?? textAt(block, 'reasoning') ?? pieces.join('\n\n');
  return text.trim() === '' ? undefined : { kind: 'reasoning', text };
}

/** Unwraps the result of a tool if it has only blocks of text. */
export function outputOf(output: unknown): unknown {
  const blocks: unknown[] = Array.isArray(output) ? output : [output];
  const texts = blocks.map((one) =>
    textAt(one, 'type')?.endsWith('text') ? textAt(one, 'text') : undefined,
  );
  return texts.length === 0 || texts.includes(undefined) ? output : texts.join('\n');
}
