import { readFileSync } from 'node:fs';
import path from 'node:path';
import { parse } from 'yaml';
import { ReplayMachine } from './machine';
import type { Note, ReplayAction, ReplayEvent } from './messages';

interface Case {
  name: string;
  suspend_after_ms?: number;
  notes?: string[];
  attempts: string[][];
}
const CASES = parse(
  readFileSync(path.join(__dirname, '../../../../../runs/replay-cases.yaml'), 'utf8'),
) as Case[];

function eventOf(text: string, batch: number): ReplayEvent & { ms?: number } {
  const [type, ...words] = text.split(' ');
  const id = /^\d/.test(words[0] ?? '') ? Number(words.shift()) : undefined;
  const [kind, name] = words.filter((word) => !word.includes('='));
  const pairs = words.filter((word) => word.includes('=')).map((word) => word.split('='));
  const fields = Object.fromEntries(pairs.map(([field, json]) => [field!, JSON.parse(json!) as unknown]));
  const place = `${kind} ${name}`;
  if (type === 'call')
    return { type, id, kind, name, place, errorPlace: `error ${name}`, lane: '', batch, ...fields } as never;
  if (type === 'finish' && kind) return { type, id, outcome: { place, ...fields }, ...fields } as never;
  return { type, id, place, ...fields } as never;
}

function textOf(action: ReplayAction): string {
  const values = Object.entries(action).flatMap(([field, value]) => (field === 'place' ? [] : String(value)));
  return values.join(' ').replaceAll('"', '');
}

/** Goal: the machine decides as in every other SDK. Method: the shared cases. */
test.each(CASES)('$name', ({ attempts, notes: expectedNotes, suspend_after_ms: suspendAfterMs = 60_000 }) => {
  const notes: Note[] = [];
  for (const lines of attempts) {
    const machine = new ReplayMachine([...notes], suspendAfterMs);
    const actual = lines.map((line, batch) => {
      const input = line.split('=>')[0]!.trim();
      const events = [...input.split('; ').filter(Boolean), 'settled'].map((text) => eventOf(text, batch));
      const actions = events.flatMap(({ ms = 0, ...event }) => machine.step(event, ms));
      notes.push(...actions.flatMap((action) => (action.type === 'note' ? action.note : [])));
      const shown = actions.filter(({ type }) => type !== 'note' && type !== 'settle');
      return `${input} => ${shown.map(textOf).join('; ')}`.trim();
    });
    expect(actual).toEqual(lines);
  }
  if (expectedNotes) expect(notes.map(({ type, call }) => `${type} ${call}`)).toEqual(expectedNotes);
});
