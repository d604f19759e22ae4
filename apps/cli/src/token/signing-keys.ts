import { readFileSync } from 'node:fs';
import { decodeText, InputError } from '#contracts';
import { CommandFailure, UsageError } from '../terminal';

/** A shared secret that signs tokens, with its id in the token header. */
export interface SigningKey {
  readonly kid: string;
  readonly secret: Buffer;
}

const MINIMUM_BYTES = 32;
const BASE64 = /^[A-Za-z0-9+/_-]+={0,2}$/;

export interface KeyOptions {
  readonly key?: string;
  readonly kid?: string;
}

/** Returns all available keys, the active one first, from the options or from the server's environment variables. */
export function signingKeys(options: KeyOptions, environment: NodeJS.ProcessEnv): readonly SigningKey[] {
  if (options.key !== undefined) {
    return [{ kid: options.kid ?? 'active', secret: decode(options.key, '--key') }];
  }
  const found = [
    { name: 'CAP_KEY_ACTIVE', idName: 'CAP_KEY_ACTIVE_ID', defaultId: 'active' },
    { name: 'CAP_KEY_NEXT', idName: 'CAP_KEY_NEXT_ID', defaultId: 'next' },
  ].flatMap(({ name, idName, defaultId }): SigningKey[] => {
    const text = variable(environment, name);
    if (text === undefined) return [];
    return [{ kid: variable(environment, idName) ?? defaultId, secret: decode(text, name) }];
  });
  return options.kid === undefined ? found : found.filter(({ kid }) => kid === options.kid);
}

/** Returns the key for signing new tokens. */
export function mintingKey(options: KeyOptions, environment: NodeJS.ProcessEnv): SigningKey {
  const [key] = signingKeys(options, environment);
  if (key !== undefined) return key;
  throw new CommandFailure(
    options.kid === undefined
      ? 'no signing key is set. Set CAP_KEY_ACTIVE (or CAP_KEY_ACTIVE_FILE) to the key of the ' +
          'server. To create a new one: export CAP_KEY_ACTIVE="$(openssl rand -base64 32)"'
      : `no key has the id ${JSON.stringify(options.kid)}. Check CAP_KEY_ACTIVE_ID and CAP_KEY_NEXT_ID.`,
  );
}

/** Reads a variable, or the file named by `…_FILE`. Empty variables count as unset. */
export function variable(environment: NodeJS.ProcessEnv, name: string): string | undefined {
  const file = environment[`${name}_FILE`];
  if (!file) return environment[name] || undefined;
  try {
    return decodeText(readFileSync(file)).trim();
  } catch (error) {
    if (error instanceof InputError) throw new CommandFailure(`${name}_FILE: ${error.message}`);
    throw new CommandFailure(`${name}_FILE must be the path of a readable file`);
  }
}

/** Decodes a key. Errors never repeat the text, because even a malformed key is secret. */
function decode(text: string, source: string): Buffer {
  const secret = Buffer.from(text, 'base64');
  if (!BASE64.test(text) || secret.length < MINIMUM_BYTES) {
    throw new UsageError(
      `${source} must be base64 of at least ${MINIMUM_BYTES} bytes. Create one with: openssl rand -base64 32`,
    );
  }
  return secret;
}
