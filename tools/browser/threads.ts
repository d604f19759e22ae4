// Writes LangGraph threads without LangGraph, for tests and benchmarks that need many of them or unusual ones.
import { deflateSync } from 'node:zlib';
import type { BatchOperation } from '#client';

export interface ThreadOptions {
  readonly step?: number;
  readonly status?: string;
  /** A thread of format 1 has no head. */
  readonly format?: 1 | 2;
}

/** Returns the puts of a checkpoint with these messages, and of its head; see sdks/typescript/langgraph/FORMAT.md. */
export function threadPuts(
  thread_id: string,
  messages: readonly { readonly role: string; readonly content: string }[],
  { step = 0, status = 'idle', format = 2 }: ThreadOptions = {},
): BatchOperation[] {
  const prefix = `thread/${encodeURIComponent(thread_id)}/c//`;
  const idOf = (number: number): string => String(number).padStart(6, '0');
  const value = Buffer.from(JSON.stringify(messages));
  const state = Buffer.from(JSON.stringify([{ channel_versions: { messages: step } }, { step }]));
  const { role, content: text = '' } = messages.at(-1) ?? {};
  const common = { format, thread_id, checkpoint_id: idOf(step) };
  const checkpoint = {
    ...common,
    checkpoint_ns: '',
    parent: step > 0 ? idOf(step - 1) : undefined,
    type: 'json',
    values: [
      { channel: 'messages', version: `${step}`, type: 'json', head: '', parts: [], tail: value.length },
    ],
    data: deflateSync(Buffer.concat([value, state])).toString('base64'),
    text: text.slice(0, 32_768),
  };
  const head = { ...common, steps: step, size: value.length, message: { role, text: text.slice(0, 200) } };
  const puts: BatchOperation[] = [
    { op: 'put', id: `${prefix}${idOf(step)}!`, type: 'langgraph.checkpoint', body: checkpoint },
    { op: 'put', id: `${prefix}~`, type: 'langgraph.thread', tags: { status }, body: head },
  ];
  return puts.slice(0, format);
}

/** A chat whose replies have Markdown of different heights. */
export const longChat = (length: number): { role: string; content: string }[] =>
  Array.from({ length }, (_, n) =>
    n % 2 === 0
      ? { role: 'user', content: `Question ${n}` }
      : {
          role: 'assistant',
          content: `Reply **${n}**\n\n${'- a point with `code` and some more words\n'.repeat(n % 7)}`,
        },
  );
