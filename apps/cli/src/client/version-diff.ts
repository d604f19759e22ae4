import { JsonNumber, type StoredObject, stringifyJson, type Version } from '#client';
import { oneLine } from '../printable';
import type { Terminal } from '../terminal';
import { shortened } from '../cluster/table';

/** Prints up to `limit` versions, newest first, each with its differences from the version that follows in the list. */
export function printVersions(terminal: Terminal, versions: readonly Version[], limit: number): void {
  if (versions.length === 0) terminal.err('no versions found\n');
  versions.slice(0, limit).forEach((version, at) => {
    const { commit_seq: seq, ts, by, trace } = version;
    const { action, changes } = describe(version, versions[at + 1]);
    const head = `version ${seq}  ${ts}  ${action}${by ? ` by ${by}` : ''}${trace ? `  trace ${trace}` : ''}`;
    for (const line of [head, ...changes.map((change) => `  ${change}`)]) terminal.out(`${oneLine(line)}\n`);
  });
}

function describe(
  version: Version,
  previous: Version | undefined,
): { readonly action: string; readonly changes: readonly string[] } {
  if (version.deleted) return { action: version.reason === 'expired' ? 'expired' : 'deleted', changes: [] };
  const isNew = version.created_seq === version.commit_seq;
  const before = isNew || previous?.deleted ? undefined : previous;
  return { action: isNew ? 'created' : 'changed', changes: changedFields(before, version) };
}

const FIELDS = ['type', 'tags', 'body', 'ttl_seconds', 'not_before', 'attempts'] as const;

/** Describes each changed value in a line: `+` added, `-` removed, `~` replaced. */
export function changedFields(before: StoredObject | undefined, after: StoredObject): readonly string[] {
  return FIELDS.flatMap((field) => {
    const empty = isRecord(after[field]) ? {} : undefined;
    return differences(field, before ? before[field] : empty, after[field]);
  });
}

function differences(path: string, before: unknown, after: unknown): readonly string[] {
  if (before === after) return [];
  if (isRecord(before) && isRecord(after)) {
    const [old, current] = [new Map(Object.entries(before)), new Map(Object.entries(after))];
    return [...new Set([...old.keys(), ...current.keys()])].flatMap((key) =>
      differences(`${path}.${key}`, old.get(key), current.get(key)),
    );
  }
  if (Array.isArray(before) && Array.isArray(after)) {
    const longer = before.length > after.length ? before : after;
    return longer.flatMap((_, at) => differences(`${path}[${at}]`, before[at], after[at]));
  }
  if (before === undefined) return [`+ ${path}: ${shortened(stringifyJson(after))}`];
  if (after === undefined) return [`- ${path}: ${shortened(stringifyJson(before))}`];
  const [old, current] = [stringifyJson(before), stringifyJson(after)];
  return old === current ? [] : [`~ ${path}: ${replacement(old, current)}`];
}

const CONTEXT_CHARACTERS = 20;

/** Omits a long common beginning, so that the first difference is visible. */
function replacement(before: string, after: string): string {
  let common = 0;
  while (common < before.length && before[common] === after[common]) common++;
  const shown = (text: string): string =>
    shortened(common > 2 * CONTEXT_CHARACTERS ? `…${text.slice(common - CONTEXT_CHARACTERS)}` : text);
  return `${shown(before)} -> ${shown(after)}`;
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return (
    typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof JsonNumber)
  );
}
