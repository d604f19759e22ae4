import { isUtf8 } from 'node:buffer';
import { LIMITS, type Provenance } from '#contracts';
import { invalidField } from '../../http/errors';
import { traceOf } from '../../http/identifiers';
import type { ApiRequest } from '../../pipeline';

/** Returns the author and the trace of a request. With a token, `X-Actor` has no effect: any client can send it. */
export function provenanceOf({ access: { capability }, headers }: ApiRequest): Provenance | undefined {
  const { 'x-actor': actor } = headers;
  const by = capability ? storable(capability.actor) : declaredActor(actor);
  const trace = traceOf(headers);
  return by === undefined && trace === undefined ? undefined : { by, trace };
}

/** The holder of a token can't change its claims, so a long or malformed name must not fail its writes. */
function storable(name: string | undefined): string | undefined {
  return name ? name.slice(0, LIMITS.actorCharacters).replace(/\p{Surrogate}/gu, '\ufffd') : undefined;
}

const NOT_ASCII = /[\u0080-\uffff]/;

function declaredActor(header: string | readonly string[] | undefined): string | undefined {
  if (typeof header !== 'string' || header === '') return undefined;
  // Node exposes header bytes as Latin-1. That is the encoding of `fetch`, while curl sends UTF-8.
  const bytes = NOT_ASCII.test(header) ? Buffer.from(header, 'latin1') : undefined;
  const name = bytes && isUtf8(bytes) ? bytes.toString() : header;
  if (name.length > LIMITS.actorCharacters)
    throw invalidField('x-actor', `must have at most ${LIMITS.actorCharacters} characters`);
  return name;
}
