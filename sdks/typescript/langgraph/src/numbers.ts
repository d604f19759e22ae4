// LangGraph's serializer turns NaN and Infinity into null, and a whole value that contains a bigint into a sentence.
// This wrapper stores such numbers as marks; see FORMAT.md.
import type { SerializerProtocol } from '@langchain/langgraph-checkpoint';

const TYPE = 'json+numbers';
const MARK = '$agentstate_number';
const FAILURE = Buffer.from('"[unable to serialize, circular reference is too complex to analyze]"');

export function keepingNumbers(serde: SerializerProtocol): SerializerProtocol {
  return {
    async dumpsTyped(value: unknown): Promise<[string, Uint8Array]> {
      // Before the first wait, because the next step may already run, and modify the value.
      const withMarks = marked(value, new Set());
      const [type, bytes] = await serde.dumpsTyped(withMarks);
      if (typeof value === 'object' && type === 'json' && FAILURE.equals(bytes))
        throw new Error('a value cannot be serialized; check its toJSON methods and their results');
      return [Object.is(withMarks, value) ? type : TYPE, bytes];
    },
    async loadsTyped(type: string, bytes: Uint8Array | string): Promise<unknown> {
      if (type !== TYPE) return serde.loadsTyped(type, bytes);
      return restored(await serde.loadsTyped('json', bytes), new Set());
    },
  };
}

/** Returns the value itself if it has no such number. Otherwise copies the objects on the way to each. */
function marked(value: unknown, ancestors: Set<object>): unknown {
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value)))
    return { [MARK]: String(value) };
  if (!hasMembers(value) || ancestors.has(value)) return value;
  const members = (value instanceof Map || value instanceof Set ? [...value] : value) as Record<
    string,
    unknown
  >;
  let copy: Record<string, unknown> | undefined;
  ancestors.add(value);
  for (const key of Object.keys(members)) {
    const member = members[key];
    const replaced = marked(member, ancestors);
    if (!Object.is(replaced, member)) (copy ??= shallowCopy(members))[key] = replaced;
  }
  ancestors.delete(value);
  return copy ? sameKind(value, copy) : value;
}

function restored(value: unknown, seen: Set<object>): unknown {
  if (!hasMembers(value) || seen.has(value)) return value;
  if (value instanceof Map || value instanceof Set) return sameKind(value, restored([...value], seen));
  const members = value as Record<string, unknown>;
  const text = members[MARK];
  if (typeof text === 'string') return /\d/.test(text) ? BigInt(text) : Number(text);
  seen.add(value);
  for (const [key, member] of Object.entries(members)) {
    const replaced = restored(member, seen);
    if (!Object.is(replaced, member)) members[key] = replaced;
  }
  return value;
}

const hasMembers = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !ArrayBuffer.isView(value);

/** Keeps the class, by which the serializer recognizes messages. */
function shallowCopy(value: object): Record<string, unknown> {
  const copy: object = Array.isArray(value) ? [...(value as unknown[])] : { ...value };
  return Object.setPrototypeOf(copy, Object.getPrototypeOf(value) as object | null) as Record<
    string,
    unknown
  >;
}

function sameKind(original: object, members: unknown): unknown {
  if (original instanceof Map) return new Map(members as [unknown, unknown][]);
  return original instanceof Set ? new Set(members as unknown[]) : members;
}
