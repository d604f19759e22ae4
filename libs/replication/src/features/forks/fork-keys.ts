import { encodeBase64url, encodeUtf8 } from '#codec';
import type { IdempotencyKey, NamespaceOrigin } from '#contracts';
import type { Digest } from '#state-machine';
import type { Random } from '../../ports';
import type { ForkRequest } from './fork-operations';

/** The ways in which a retry of a fork is recognized. */
export interface ForkKeys {
  /** Stored in the target, together with the fork itself. */
  readonly request: string;
  readonly isRetryOf: (origin: NamespaceOrigin) => boolean;
  /** Stored in the origin, where all requests with this key meet, whatever their target. */
  readonly idempotency: IdempotencyKey | undefined;
}

export function forkKeys(
  { to, client, isReader, idempotency: given }: ForkRequest,
  { digest, random }: { readonly digest: Digest; readonly random: Random },
): ForkKeys {
  if (!given) return { request: randomId(random), isRetryOf: () => false, idempotency: undefined };
  const hash = (text: string): string => base64urlOf(digest(encodeUtf8(text)));
  // Forks of data format 2 store this text. Its key may name a person, and no erasure removes it.
  const text = `${given.fingerprint} ${given.key}`;
  const id = hash(text);
  // A client that may only read the origin must not use up the keys of its writers, or of other readers.
  const key = isReader ? `\n${hash(`${client}\n${given.key}`)}` : given.key;
  return {
    request: id,
    isRetryOf: (origin) => origin.request === id || origin.request === text,
    idempotency: { key, fingerprint: hash(`fork ${to} ${given.fingerprint}`) },
  };
}

/** Returns a UUID of version 4. */
export function randomId(random: Random): string {
  return 'xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx'.replace(/[xy]/g, (digit) =>
    (digit === 'x' ? random.below(16) : 8 + random.below(4)).toString(16),
  );
}

function base64urlOf(hex: string): string {
  return encodeBase64url(Uint8Array.from(hex.match(/../g) ?? [], (byte) => parseInt(byte, 16)));
}
