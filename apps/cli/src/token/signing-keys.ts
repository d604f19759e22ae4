import { readFileSync } from 'node:fs';
import { decodeText, InputError, unquoted } from '#contracts';
import { decodeSharedKey } from '#tokens';
import { CommandFailure, UsageError } from '../terminal';

/** A shared secret that signs tokens, with its id in the token header. */
export interface SigningKey {
  readonly kid: string;
  readonly secret: Buffer;
}

export interface KeyOptions {
  readonly key?: string;
  readonly kid?: string;
}

/**
 * Yields all available keys, the active one first, from the options or from the server's environment variables. A key
 * is read only when it is requested, so signing doesn't depend on the next key.
 */
export function* signingKeys(options: KeyOptions, environment: NodeJS.ProcessEnv): Generator<SigningKey> {
  if (options.key !== undefined) {
    yield { kid: options.kid ?? 'active', secret: decode(options.key, '--key') };
    return;
  }
  for (const [name, defaultId] of Object.entries({ CAP_KEY_ACTIVE: 'active', CAP_KEY_NEXT: 'next' })) {
    const text = variable(environment, name);
    if (text === undefined) continue;
    const kid = variable(environment, `${name}_ID`) ?? defaultId;
    if ((options.kid ?? kid) === kid) yield { kid, secret: decode(text, name) };
  }
}

/** Returns the key for signing new tokens. */
export function mintingKey(options: KeyOptions, environment: NodeJS.ProcessEnv): SigningKey {
  const [key] = signingKeys(options, environment);
  if (key !== undefined) return key;
  const emptyFile = describeEmptyKeyFile(environment);
  if (emptyFile !== undefined) throw new CommandFailure(emptyFile);
  throw new CommandFailure(
    options.kid === undefined
      ? 'no signing key is set. Set CAP_KEY_ACTIVE (or CAP_KEY_ACTIVE_FILE) to the key of the ' +
          'server. To create a new one: export CAP_KEY_ACTIVE="$(openssl rand -base64 32)"'
      : `no key has the id ${JSON.stringify(options.kid)}. Check CAP_KEY_ACTIVE_ID and CAP_KEY_NEXT_ID.`,
  );
}

/** Returns a message if the active key is missing because its file is empty. */
export function describeEmptyKeyFile(environment: NodeJS.ProcessEnv): string | undefined {
  const file = environment['CAP_KEY_ACTIVE_FILE'];
  if (!file || variable(environment, 'CAP_KEY_ACTIVE') !== undefined) return undefined;
  return `CAP_KEY_ACTIVE_FILE names the empty file ${file}. Write the key of the server into it.`;
}

/** Reads a variable, or the file named by `…_FILE`. Empty variables and files count as unset. */
export function variable(environment: NodeJS.ProcessEnv, name: string): string | undefined {
  const file = environment[`${name}_FILE`];
  if (!file) return environment[name] || undefined;
  try {
    return unquoted(decodeText(readFileSync(file))) || undefined;
  } catch (error) {
    if (error instanceof InputError) throw new CommandFailure(`${name}_FILE: ${error.message}`);
    throw new CommandFailure(`${name}_FILE must be the path of a readable file`);
  }
}

/** Decodes a key. Errors never repeat the text, because even a malformed key is secret. */
function decode(text: string, source: string): Buffer {
  const secret = decodeSharedKey(text);
  if (secret === undefined) {
    throw new UsageError(
      `${source} must be base64 of at least 32 bytes. Create one with: openssl rand -base64 32`,
    );
  }
  return secret;
}
