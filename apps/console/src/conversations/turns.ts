// Arranges messages for reading: each tool result goes into its call.
import type { Message, Part } from './transcript';

export type Result = Extract<Part, { kind: 'result' }>;

export interface Turn extends Message {
  /** By the index of their call in `parts`. */
  readonly results: Readonly<Record<number, Result>>;
  /** Whether the previous turn has the same speaker. */
  readonly continues: boolean;
}

export function turnsOf(messages: readonly Message[]): Turn[] {
  const turns: Turn[] = [];
  // Some models use the same id for many calls, so a result belongs to the latest one.
  const open = new Map<string, (result: Result) => void>();
  for (const message of messages) {
    const parts: Part[] = [];
    const results: Record<number, Result> = {};
    for (const part of message.parts) {
      const index = parts.length;
      if (part.kind === 'call') open.set(part.id, (result) => (results[index] = result));
      if (part.kind === 'result' && open.has(part.id)) {
        open.get(part.id)!(part);
        open.delete(part.id);
      } else parts.push(part);
    }
    if (parts.length === 0 && !message.usage) continue;
    const previous = turns.at(-1);
    const continues = previous?.role === message.role && previous.name === message.name;
    turns.push({ ...message, parts, results, continues });
  }
  return turns;
}
