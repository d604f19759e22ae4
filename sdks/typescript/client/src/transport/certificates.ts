import { CertificateError } from '../errors.js';

/** Matches the codes of OpenSSL, which Node and Bun report, and the messages of Deno. */
const CERTIFICATE = /CERT|UNABLE_TO_VERIFY_LEAF_SIGNATURE|INVALID_CA|UNKNOWN_CA|invalid peer certificate/;
const TRUST = 'set NODE_EXTRA_CA_CERTS (Deno: DENO_CERT) to the PEM file of its authority';
const ADVICE: readonly (readonly [reason: RegExp, advice: string])[] = [
  [/ALERT/, 'the node requires a client certificate of its authority; pass a "fetch" that sends one'],
  [/EXPIRED|NOT_YET_VALID|Expired/, `renew the node's certificate or correct the clock, and ${TRUST}`],
  [/ALTNAME|NotValidForName|not valid for name/, `use a host name that the certificate lists, and ${TRUST}`],
];

/** Returns the error for a connection that failed because of a certificate, or `undefined` for another reason. */
export function certificateError(url: string, reason: string, cause: unknown): CertificateError | undefined {
  if (!url.startsWith('https:') || !CERTIFICATE.test(reason)) return undefined;
  const advice = ADVICE.find(([pattern]) => pattern.test(reason))?.[1] ?? `to trust the node, ${TRUST}`;
  return new CertificateError(`certificate error at ${url} (${reason}); ${advice}`, { cause });
}
