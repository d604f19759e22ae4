import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { EnvFile } from './env-file.mjs';
import { Failure } from './failure.mjs';

const USAGE = `usage: npm run keys [-- --file .env] [-- --next]

Adds missing keys to an environment file: CAP_KEY_ACTIVE, CAP_KEY_NEXT and CLUSTER_SECRET. Existing values stay.
--next rotates the keys: the next key becomes the active one, and a new next key is generated.`;

/** Generates the keys of a deployment. Prints their ids, but never the keys. */
export function makeKeys(options) {
  const { file, promote } = readOptions(options);
  const settings = new EnvFile(file);
  if (promote) promoteNextKey(settings);
  const isSet = (name) => (settings.valueOf(name) ?? settings.valueOf(`${name}_FILE`)) !== undefined;
  for (const [key, defaultId] of Object.entries({ CAP_KEY_ACTIVE: 'active', CAP_KEY_NEXT: 'next' })) {
    // The tokens of an existing key without an id carry the server's default id.
    if (!isSet(`${key}_ID`)) settings.set(`${key}_ID`, isSet(key) ? defaultId : newKeyId());
    if (!isSet(key)) settings.set(key, newKey());
  }
  if (!isSet('CLUSTER_SECRET')) settings.set('CLUSTER_SECRET', newKey());
  settings.write();
  const idOf = (key) => settings.valueOf(`${key}_ID`) ?? 'in a file';
  const ids = `active ${idOf('CAP_KEY_ACTIVE')}, next ${idOf('CAP_KEY_NEXT')}`;
  process.stdout.write(`${file} has the keys: ${ids}\n`);
  return 0;
}

function readOptions(options) {
  let file = '.env';
  let promote = false;
  for (let at = 0; at < options.length; at++) {
    if (options[at] === '--next') promote = true;
    else if (options[at] === '--file' && options[at + 1] !== undefined) file = options[++at];
    else throw new Failure(USAGE);
  }
  return { file: path.resolve(file), promote };
}

const newKey = () => randomBytes(32).toString('base64');

/** A readable, unique id: the date and a few random characters. */
const newKeyId = () => `key-${new Date().toISOString().slice(0, 10)}-${randomBytes(3).toString('hex')}`;

function promoteNextKey(settings) {
  const key = settings.valueOf('CAP_KEY_NEXT');
  if (key === undefined) throw new Failure(`${settings.file} has no next key to promote.`);
  settings.set('CAP_KEY_ACTIVE_ID', settings.valueOf('CAP_KEY_NEXT_ID') ?? 'next');
  settings.set('CAP_KEY_ACTIVE', key);
  settings.set('CAP_KEY_NEXT_ID', '');
  settings.set('CAP_KEY_NEXT', '');
}
