// Finds the texts and the vector in the body of an object.
import { isVector, JsonNumber, LIMITS, type Tags, withDoubles } from '#contracts';
import { parseSingularPath, type SingularPath } from '#state-machine';

export interface StoredObject {
  readonly id: string;
  readonly type: string;
  readonly tags: Tags;
  readonly expires_at?: string;
  readonly commit_seq: number;
  body: unknown;
}

/** Shorter base64 could be a word or a key. */
const RECOGNIZED_DIMENSIONS = 16;
const BASE64 = /^[\w+/-]+={0,2}$/;

/** Reads a list of numbers, or base64 of little-endian 32-bit floats. All numbers must be finite as such floats. */
export function readVector(value: unknown): Float32Array | undefined {
  let floats: Float32Array;
  if (typeof value === 'string') {
    const bytes = Buffer.byteLength(value, 'base64');
    floats = new Float32Array(bytes >> 2);
    // Decoding skips characters that are not base64.
    if (Buffer.from(floats.buffer).write(value, 'base64') !== bytes) return undefined;
  } else {
    const numbers = Array.isArray(value) ? withDoubles(value) : undefined;
    return isVector(numbers) ? new Float32Array(numbers) : undefined;
  }
  for (let at = 0; at < floats.length; at++) if (!Number.isFinite(floats[at])) return undefined;
  return floats;
}

/** Recognizes a vector in a field that no setting names. Other data, read as floats, has extreme values. */
function isEncodedVector(text: string): boolean {
  const dimensions = (text.length * 3) >> 4;
  if (dimensions < RECOGNIZED_DIMENSIONS || dimensions > LIMITS.vectorDimensions || !BASE64.test(text))
    return false;
  const sizes = readVector(text)?.map(Math.abs);
  if (sizes === undefined || sizes.some((size) => size > 1e4)) return false;
  return sizes.filter((size) => size > 0 && size < 1e-9).length <= dimensions / 16;
}

export function stepsOf(text: string): SingularPath {
  const parsed = parseSingularPath(text);
  if (parsed.kind === 'malformed') throw new Error(`malformed path ${text} in validated settings`);
  return parsed.path;
}

export function isRecord(value: unknown): value is Record<string, unknown> {
  return (
    typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof JsonNumber)
  );
}

export function valueAt(body: unknown, path: SingularPath): unknown {
  return path.reduce<unknown>((value, step) => {
    if (typeof step === 'number') return Array.isArray(value) ? value.at(step) : undefined;
    return isRecord(value) && Object.hasOwn(value, step) ? value[step] : undefined;
  }, body);
}

/** Hides the member at a path from {@link stringsOf} and from `JSON.stringify`. */
export function hideValue(body: unknown, path: SingularPath): void {
  const name = path.at(-1);
  const parent = valueAt(body, path.slice(0, -1));
  if (name !== undefined && isRecord(parent) && Object.hasOwn(parent, name)) parent[name] = undefined;
}

/** Returns the texts at or below a value. */
export function stringsOf(value: unknown, strings: string[] = []): string[] {
  if (typeof value === 'string' && !isEncodedVector(value)) strings.push(value);
  else if (typeof value === 'object' && value !== null)
    for (const one of Object.values(value)) stringsOf(one, strings);
  return strings;
}
