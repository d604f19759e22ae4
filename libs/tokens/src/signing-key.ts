import { type Algorithm, createVerifier, TokenError } from 'fast-jwt';
import { malformed } from './claims';

/** A key that verifies tokens. It determines the algorithms; a token's header can't (RFC 8725, section 3.1). */
export class SigningKey {
  /** Set when the key is removed. Tokens that it has verified are invalid from then on. */
  isRetired = false;
  private readonly verify: (jwt: string) => unknown;

  /** `material` is a shared secret, or a public key as PEM. */
  constructor(
    readonly id: string,
    readonly material: Buffer,
    readonly algorithms: readonly string[],
  ) {
    // Times are checked on every use, also for tokens that are already verified.
    const options = { cache: false, ignoreExpiration: true, ignoreNotBefore: true };
    this.verify = createVerifier({ key: material, algorithms: algorithms as Algorithm[], ...options });
  }

  hasSigned(signed: string, signature: string): boolean {
    try {
      this.verify(`${signed}.${signature}`);
    } catch (error) {
      const { invalidSignature, missingSignature } = TokenError.codes;
      if (error instanceof TokenError && (error.code === invalidSignature || error.code === missingSignature))
        return false;
      throw malformed('it is not a valid JWT');
    }
    // The last base64url character has unused bits; only one spelling is valid.
    return Buffer.from(signature, 'base64url').toString('base64url') === signature;
  }
}

/** Common widths of wrapped base64: 64 is that of OpenSSL, and 76 that of `base64`. */
const LINE_WIDTHS = [60, 64, 70, 72, 76, 80];

/**
 * Decodes standard or URL-safe base64 of at least 32 bytes; `undefined` for any other text. `openssl` and `base64` wrap
 * their lines, and a shell or YAML may turn the line breaks into spaces.
 */
export function decodeSharedKey(text: string): Buffer | undefined {
  const lines = text.trim().split(/\s+/);
  // Only full lines are wrapped. Any other white space separates a comment, a second key or the words of a passphrase.
  if (lines.slice(0, -1).some(({ length }) => !LINE_WIDTHS.includes(length))) return undefined;
  const joined = lines.join('');
  if (!/^[A-Za-z0-9+/_-]+={0,2}$/.test(joined)) return undefined;
  const key = Buffer.from(joined, 'base64');
  return key.length >= 32 ? key : undefined;
}

/** Retires the keys that are missing in `next`. Returns `next` with the current instance of every unchanged key. */
export function replaceKeys(
  current: readonly SigningKey[],
  next: readonly SigningKey[],
): readonly SigningKey[] {
  const keys = next.map((key) => current.find((old) => isSame(old, key)) ?? key);
  for (const key of current) key.isRetired = !keys.includes(key);
  return keys;
}

const isSame = (one: SigningKey, other: SigningKey): boolean =>
  one.id === other.id &&
  one.material.equals(other.material) &&
  one.algorithms.join() === other.algorithms.join();
