import { CodecError, decodeUtf8 } from '#codec';

export function encodeBody(body: object): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(body));
}

/** Parses a body and checks that these fields have these types; throws {@link CodecError} on anything else. */
export function decodeBody<Body>(
  bytes: Uint8Array,
  fields: Readonly<Record<string, 'string' | 'number' | 'object'>>,
): Body {
  const body = parseJson(bytes) as Record<string, unknown>;
  if (typeof body !== 'object' || body === null)
    throw new CodecError('a peer sent a body that is not a JSON object');
  for (const [field, type] of Object.entries(fields)) {
    if (typeof body[field] !== type || body[field] === null)
      throw new CodecError(`a peer sent a body without a field ${field} of type ${type}`);
  }
  return body as Body;
}

/** Throws {@link CodecError} if the bytes are not JSON. */
export function parseJson(bytes: Uint8Array): unknown {
  const text = decodeUtf8(bytes);
  try {
    return JSON.parse(text);
  } catch {
    throw new CodecError('a body is not JSON');
  }
}
