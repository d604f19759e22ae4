// JSON has no bytes. A `Buffer` writes its content as a list, so a result can get it back. Other bytes would be lost.
import { ConfigurationError } from '../../../errors.js';

type Path = readonly (string | number)[];
type Members = Record<string | number, unknown>;

const { Buffer } = globalThis as {
  readonly Buffer?: { isBuffer(value: unknown): boolean; from(value: unknown): Uint8Array };
};
const BINARY_TAGS = ['ArrayBuffer', 'SharedArrayBuffer', 'Blob', 'File', 'ReadableStream'];

/** Returns the paths of the buffers in a value without cycles. Throws if it has bytes of another class. */
export function buffersIn(
  value: unknown,
  path: (string | number)[] = [],
  found: Path[] = [],
): readonly Path[] {
  if (typeof value !== 'object' || value === null) return found;
  if (Buffer?.isBuffer(value)) found.push([...path]);
  if (typeof (value as Members)['toJSON'] === 'function') return found;
  const tag = (value as { readonly [Symbol.toStringTag]?: string })[Symbol.toStringTag] ?? '';
  if (ArrayBuffer.isView(value) || BINARY_TAGS.includes(tag)) {
    const where = path.length === 0 ? '' : ` (in ${JSON.stringify(path.join('.'))})`;
    throw new ConfigurationError(
      `the ${tag}${where} is not JSON; return a Buffer, base64 or an array of numbers`,
    );
  }
  for (const [key, member] of Array.isArray(value) ? value.entries() : Object.entries(value)) {
    if (typeof member !== 'object') continue;
    path.push(key);
    buffersIn(member, path, found);
    path.pop();
  }
  return found;
}

/** Restores the buffers of a stored value, in place. */
export function withBuffers(value: unknown, paths: readonly Path[] = []): unknown {
  const root = { value };
  for (const path of paths) {
    const steps = ['value', ...path];
    const key = steps.pop() as string | number;
    const holder = steps.reduce<unknown>((parent, step) => ownMember(parent, step), root);
    const stored = ownMember(holder, key);
    if (stored !== undefined && Buffer) (holder as Members)[key] = withJsonMembers(Buffer.from(stored));
  }
  return root.value;
}

/** Clients can write results, so a path must not lead into a prototype. */
function ownMember(holder: unknown, key: string | number): unknown {
  return Object.hasOwn(Object(holder) as object, key) ? (holder as Members)[key] : undefined;
}

/** Handlers of 0.4 got the JSON of a buffer, and may read its members. */
function withJsonMembers(buffer: Uint8Array): Uint8Array {
  return Object.defineProperties(buffer, { type: { value: 'Buffer' }, data: { get: () => [...buffer] } });
}
