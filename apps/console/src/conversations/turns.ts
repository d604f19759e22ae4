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
  // Some models use the same id for many calls. A result belongs to the first open one of the latest round: the calls
  // that no result and no message of the user separates.
  const open = new Map<string, { round: number; calls: ((result: Result) => void)[] }>();
  let round = 0;
  for (const message of messages) {
    const parts: Part[] = [];
    const results: Record<number, Result> = {};
    if (message.role === 'user') round++;
    for (const part of message.parts) {
      const index = parts.length;
      if (part.kind === 'call') {
        if (open.get(part.id)?.round !== round) open.set(part.id, { round, calls: [] });
        open.get(part.id)!.calls.push((result) => (results[index] = result));
      } else if (part.kind === 'result') {
        round++;
        const complete = open.get(part.id)?.calls.shift();
        complete?.(part);
        if (complete) continue;
      }
      parts.push(part);
    }
    if (parts.length === 0 && !message.usage) continue;
    const previous = turns.at(-1);
    const continues = previous?.role === message.role && previous.name === message.name;
    turns.push({ ...message, parts, results, continues });
  }
  return turns;
}
