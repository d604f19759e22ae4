import { isUtf8 } from 'node:buffer';
import type { IncomingHttpHeaders } from 'node:http';
import { commitSeq, type Fence, type Preconditions, StateError } from '#contracts';
import { invalidField } from '../../http/errors';
import { checkId } from '../../http/identifiers';

/** 0 is accepted but matches no lease, like any other stale token. */
const TOKEN = /^(?:0|[1-9]\d{0,15})$/;

/** Reads the lease condition of a write from `If-Resource` and `If-Fence`. */
export function fenceOf(headers: IncomingHttpHeaders): Fence | undefined {
  const resource = resourceOf(headers);
  const token = headers['if-fence'];
  if (resource === undefined && token === undefined) return undefined;
  if (typeof resource !== 'string')
    throw invalidField('if-resource', 'must be sent once, together with if-fence');
  if (typeof token !== 'string')
    throw invalidField('if-fence', 'must be sent once, together with if-resource');
  const value = TOKEN.test(token) ? Number(token) : NaN;
  if (!Number.isSafeInteger(value)) throw invalidField('if-fence', 'must be the fencing token of a lease');
  return { key: checkId(resource, 'if-resource'), token: value };
}

/** HTTP removes spaces at the ends of a header, so such a key needs `If-Resource-Encoded`. */
function resourceOf(headers: IncomingHttpHeaders): string | undefined {
  const { 'if-resource': plain, 'if-resource-encoded': encoded } = headers;
  if (encoded === undefined) return plain === undefined ? undefined : textOf(String(plain));
  if (plain !== undefined) throw invalidField('if-resource-encoded', 'cannot be combined with if-resource');
  try {
    return decodeURIComponent(textOf(String(encoded)));
  } catch {
    throw invalidField('if-resource-encoded', 'must be UTF-8 with percent-encoding');
  }
}

/** Decodes a header as UTF-8. Node exposes header bytes as Latin-1, but lease keys are UTF-8. */
function textOf(header: string): string {
  const bytes = Buffer.from(header, 'latin1');
  if (!isUtf8(bytes)) throw invalidField('if-resource', 'must be valid UTF-8');
  return bytes.toString('utf8');
}

const NO_PRECONDITIONS: Preconditions = {};
/** A gateway that compresses a response marks its ETag as weak. It still names exactly one version. */
const ETAG = /^(?:W\/)?"(\d{1,16})"$/;

/** Reads the conditions of a write from `If-Match` and `If-None-Match` (RFC 9110, section 13.1). */
export function preconditionsOf(headers: IncomingHttpHeaders): Preconditions {
  const ifMatch = headers['if-match'];
  const ifNoneMatch = headers['if-none-match'];
  if (ifMatch === undefined && ifNoneMatch === undefined) return NO_PRECONDITIONS;
  if (ifMatch !== undefined && ifNoneMatch !== undefined) {
    throw new StateError('invalid_request', 'If-Match and If-None-Match cannot be combined. Send only one.');
  }
  if (ifNoneMatch !== undefined) {
    if (ifNoneMatch.trim() === '*') return { ifNoneMatch: true };
    throw invalidField('if-none-match', 'must be * on a write');
  }
  const value = Number(ETAG.exec(ifMatch?.trim() ?? '')?.[1] ?? NaN);
  if (Number.isSafeInteger(value)) return { ifMatch: commitSeq(value) };
  throw invalidField('if-match', 'must be one commit_seq in quotes, for example "12"');
}

export const ALL_CONDITIONS = ['if-match', 'if-none-match', 'if-resource', 'if-fence'] as const;

/** Rejects conditions that a request does not support. Ignoring one could apply a write that it should prevent. */
export function refuseConditions(
  headers: IncomingHttpHeaders,
  names: readonly (typeof ALL_CONDITIONS)[number][],
  reason: string,
): void {
  const given = names.find((name) => headers[name] !== undefined);
  if (given !== undefined) throw invalidField(given, reason);
  if (names.includes('if-resource') && 'if-resource-encoded' in headers)
    throw invalidField('if-resource-encoded', reason);
}
