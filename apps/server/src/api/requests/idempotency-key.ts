import { hash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { encodeCommand } from '#codec';
import { type ClientCommand, type IdempotencyKey, LIMITS } from '#contracts';
import { invalidField } from '../../http/errors';

const VISIBLE = /^[ -~]+$/;

/**
 * Reads the `Idempotency-Key` and adds a fingerprint of the command. The fingerprint covers the operations and their
 * conditions. It excludes the fence, because a new lease holder that resumes the work has a new token. It also
 * excludes body size limits, because they depend on the token, the namespace and the node and can change between
 * retries.
 */
export function idempotencyOf(
  headers: IncomingHttpHeaders,
  command: ClientCommand,
): IdempotencyKey | undefined {
  return idempotencyKeyOf(headers, () => encodeCommand(withoutLimits(command), 0));
}

/** Reads the `Idempotency-Key` and adds a digest of the request's content. */
export function idempotencyKeyOf(
  headers: IncomingHttpHeaders,
  content: () => Uint8Array,
): IdempotencyKey | undefined {
  const key = headers['idempotency-key'];
  if (key === undefined) return undefined;
  const isKey = typeof key === 'string' && VISIBLE.test(key) && key.length <= LIMITS.idempotencyKeyCharacters;
  if (!isKey)
    throw invalidField(
      'idempotency-key',
      `must be 1 to ${LIMITS.idempotencyKeyCharacters} visible ASCII characters`,
    );
  return { key, fingerprint: hash('sha256', content(), 'base64url') };
}

function withoutLimits(command: ClientCommand): ClientCommand {
  if (command.kind !== 'write') return command;
  const operations = command.operations.map((operation) =>
    operation.op === 'patch' ? { ...operation, limitBytes: 0 } : operation,
  );
  return { ...command, operations };
}

/**
 * Returns the key for one of the commands of a request, which are numbered from 0. No client can send a key with a line
 * break, so these keys belong to the parts alone.
 */
export function keyOfPart(whole: IdempotencyKey | undefined, part: number): IdempotencyKey | undefined {
  return whole && part > 0 ? { ...whole, key: `${whole.key}\n${part}` } : whole;
}
