import { hash, randomUUID } from 'node:crypto';
import type { FastifyRequest } from 'fastify';
import type { IdempotencyKey, NamespaceOrigin, PastMoment } from '#contracts';
import { accessOf } from '../../auth';
import { idempotencyKeyOf } from '../requests/idempotency-key';

/** The ways in which a retry of a fork is recognized. */
export interface ForkKeys {
  /** Stored in the target, together with the fork itself. */
  readonly request: string;
  readonly isRetryOf: (origin: NamespaceOrigin) => boolean;
  /** Stored in the origin, where all requests with this key meet, whatever their target. */
  readonly idempotency: IdempotencyKey | undefined;
}

export function forkKeys(request: FastifyRequest, to: string, moment: PastMoment | undefined): ForkKeys {
  const { ns, capability } = accessOf(request);
  const given = idempotencyKeyOf(request.headers, () => Buffer.from(JSON.stringify([ns, moment])));
  if (!given) return { request: randomUUID(), isRetryOf: () => false, idempotency: undefined };
  // Forks of data format 2 store this text. Its key may name a person, and no erasure removes it.
  const text = `${given.fingerprint} ${given.key}`;
  const id = digest(text);
  // A client that may only read the origin must not use up the keys of its writers, or of other readers.
  const isReader = capability !== undefined && !capability.operations.has('PUT');
  const key = isReader ? `\n${digest(`${capability.owner}\n${given.key}`)}` : given.key;
  return {
    request: id,
    isRetryOf: (origin) => origin.request === id || origin.request === text,
    idempotency: { key, fingerprint: digest(`fork ${to} ${given.fingerprint}`) },
  };
}

function digest(text: string): string {
  return hash('sha256', text, 'base64url');
}
