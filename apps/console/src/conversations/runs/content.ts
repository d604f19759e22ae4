// Converts the input and the output of a run, which can be any JSON values, to parts of messages.
import { type RunEvent, validOutput } from '#client';
import { partsOf } from '../decoders/content';
import { at, textAt } from '../fields';
import type { Part } from '../transcript';

/** Chunks of the AI SDK's UI message stream that have nothing to show. */
const SILENT =
  /^(start|finish|abort|custom|message-metadata|(start|finish)-step|(text|reasoning)-(start|end)|tool-input-(start|delta)|tool-approval-\w+)$/;

export const textIn = (parts: readonly Part[]): string =>
  parts.map((part) => (part.kind === 'text' ? part.text : '')).join('');

/** Returns the text of the last message in an input, or `''`. */
export function inputText(input: unknown): string {
  const message: unknown = [at(input, 'messages') ?? at(input, 'message') ?? input].flat().at(-1);
  // LangChain accepts a pair of role and content.
  const fields = ['parts', 'content', 'text', 'prompt', '1'];
  const content = fields.map((name) => at(message, name)).find((value) => value !== undefined);
  return textIn(partsOf(content ?? message));
}

/** Returns the output that no restart has voided. The pieces of one text become one part. */
export function outputParts(events: readonly RunEvent[]): Part[] {
  const parts: Part[] = [];
  let source: string | undefined;
  for (const { data, step } of validOutput(events)) {
    const [part, last] = [partOf(data), parts.at(-1)];
    const current = `${step} ${textAt(data, 'id')}`;
    if (part && last && 'text' in part && 'text' in last && part.kind === last.kind && current === source)
      parts[parts.length - 1] = { kind: part.kind, text: last.text + part.text };
    else if (part) parts.push(part);
    // The AI SDK can use the same id for the texts of several steps.
    source = part ? current : textAt(data, 'type') === 'start-step' ? undefined : source;
  }
  return parts;
}

function partOf(data: unknown): Part | undefined {
  if (typeof data === 'string') return { kind: 'text', text: data };
  const [type, text, id] = ['type', 'delta', 'toolCallId'].map((name) => textAt(data, name));
  if (text !== undefined && (type === 'text-delta' || type === 'reasoning-delta'))
    return { kind: type === 'text-delta' ? 'text' : 'reasoning', text };
  if (id !== undefined && type === 'tool-input-available')
    return { kind: 'call', id, name: textAt(data, 'toolName') ?? 'tool', input: at(data, 'input') };
  if (id !== undefined && type?.startsWith('tool-output-')) {
    if (at(data, 'preliminary') === true) return undefined;
    const isError = type !== 'tool-output-available';
    return {
      kind: 'result',
      id,
      isError,
      output: isError ? (at(data, 'errorText') ?? 'Denied') : at(data, 'output'),
    };
  }
  return SILENT.test(type ?? '') ? undefined : { kind: 'data', label: type ?? 'Event', value: data };
}
