// The environment of a tenant's process: that of the launcher, without its tokens and keys.
import { readFileSync, statSync } from 'node:fs';
import { SECRET_VARIABLES } from '../../../server/src/config/variables';

const SECRET_NAMES = ['AGENTSTATE_TOKEN', 'AGENTSTATE_API_KEY', ...SECRET_VARIABLES];
const PATH_NAMES = ['TLS_KEY_PATH', ...SECRET_NAMES.map((name) => `${name}_FILE`)];
/** A shorter value, such as a user's name, also occurs by chance. */
const SECRET_CHARACTERS = 16;
const FILE_BYTES = 1_048_576;
const JWT_PAYLOADS = /eyJ[\w-]*\.(eyJ[\w-]*)\./g;

/** Also removes each variable that has a copy of a secret or any token of AgentState, or that names a file with one. */
export function withoutSecrets(environment: NodeJS.ProcessEnv, token: string): NodeJS.ProcessEnv {
  const given = SECRET_NAMES.flatMap((name) => [
    environment[name] ?? '',
    textOfFile(environment[`${name}_FILE`]),
  ]);
  const secrets = [token, ...given]
    .map((text) => text.trim())
    .filter(({ length }) => length >= SECRET_CHARACTERS);
  const hasSecret = (text: string): boolean =>
    secrets.some((secret) => text.includes(secret)) || hasToken(text);
  const isKept = ([name, value = '']: readonly [string, string | undefined]): boolean =>
    !SECRET_NAMES.includes(name) &&
    !PATH_NAMES.includes(name) &&
    !hasSecret(value) &&
    !hasSecret(textOfFile(value));
  return Object.fromEntries(Object.entries(environment).filter(isKept));
}

/** The claim `ops` distinguishes them from the tokens of other services. */
function hasToken(text: string): boolean {
  const payloads = Array.from(text.matchAll(JWT_PAYLOADS), ([, payload = '']) =>
    Buffer.from(payload, 'base64url').toString(),
  );
  return payloads.some((json) => /"ops"\s*:\s*\[/.test(json));
}

/** Returns no text unless the value is the path of a small file. */
function textOfFile(path = ''): string {
  try {
    const file = statSync(path);
    return file.isFile() && file.size <= FILE_BYTES ? readFileSync(path, 'utf8') : '';
  } catch {
    return '';
  }
}
