// The command of runs; see FORMAT.md, "Commands".
import type { RunAction, RunsCommand } from '#contracts';
import type { ByteReader } from './byte-reader';
import type { ByteWriter } from './byte-writer';
import { CodecError } from './codec-error';

const ACTIONS: Readonly<Record<RunAction['type'], true>> = {
  send: true,
  claim: true,
  withdraw: true,
  report: true,
  answer: true,
  stop: true,
  retry: true,
  discard: true,
  terminate: true,
  permit: true,
  end_permit: true,
  align: true,
  batch: true,
  put_trigger: true,
  delete_trigger: true,
  fire: true,
};

/** Such texts follow the action, because escaping them again could double their size. */
const isJsonText = (name: string, value: unknown): boolean => value !== undefined && name.endsWith('Json');

export function writeRuns(writer: ByteWriter, { ns, action }: RunsCommand): void {
  const texts: string[] = [];
  const head = JSON.stringify(action, (name, value: unknown) =>
    isJsonText(name, value) ? texts.push(value as string) - 1 : value,
  );
  writer.string(ns);
  writer.string(head);
  for (const text of texts) writer.string(text);
}

export function readRuns(reader: ByteReader): RunsCommand {
  const [ns, head] = [reader.string(), reader.string()];
  const texts: string[] = [];
  while (reader.remaining > 0) texts.push(reader.string());
  try {
    const action = JSON.parse(head) as RunAction;
    insertTexts(action, texts);
    if (Object.hasOwn(ACTIONS, action.type)) return { kind: 'runs', ns, action };
  } catch {
    // Reported below.
  }
  throw new CodecError('unknown action of runs');
}

/** A reviver would make `JSON.parse` much slower. */
function insertTexts(value: unknown, texts: readonly string[]): void {
  if (typeof value !== 'object' || value === null) return;
  if (Array.isArray(value)) {
    for (const item of value) insertTexts(item, texts);
    return;
  }
  const members = value as Record<string, unknown>;
  for (const name in members) {
    const member = members[name];
    if (!isJsonText(name, member)) insertTexts(member, texts);
    else if ((members[name] = texts[member as number]) === undefined) throw new RangeError('missing text');
  }
}
