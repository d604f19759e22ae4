import { lstatSync, readFileSync, realpathSync } from 'node:fs';
import { Failure } from './failure.mjs';
import { inRoot } from './root.mjs';
import { report, step } from './step.mjs';

const NETWORK_ERRORS = /\b(ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ETIMEDOUT|ECONNRESET|ENETUNREACH)\b/;

/** Runs `npm ci` unless node_modules matches package-lock.json. */
export async function installIfNeeded() {
  if (installedMatchesLock()) return;
  refuseForeignFolder();
  const npm = process.platform === 'win32' ? 'npm.cmd' : 'npm';
  console.log('installing dependencies (npm ci); the first time takes about a minute');
  // The build needs the dev dependencies, even if NODE_ENV is `production`. During `npm install --global` of a git URL,
  // npm passes its own options on.
  const { code, output, took } = await step('install', npm, [
    'ci',
    '--include=dev',
    '--global=false',
    '--ignore-scripts',
  ]);
  report('install', code === 0, took);
  if (code === 0) return;
  const network = NETWORK_ERRORS.exec(output);
  throw new Failure(
    network === null
      ? `npm ci failed:\n${output.trim()}`
      : `npm ci could not reach the package registry (${network[0]}). Check the network and npm's proxy and ` +
          `registry settings (npm config get registry), then run the command again.`,
  );
}

/**
 * Compares package-lock.json with the hidden lock file that npm writes after a complete installation, which detects an
 * interrupted or outdated one. Optional packages may be missing, because they are for other platforms.
 */
function installedMatchesLock() {
  const wanted = packagesOf('package-lock.json');
  const present = packagesOf('node_modules/.package-lock.json');
  if (wanted === undefined)
    throw new Failure('package-lock.json is missing or invalid: restore it from git.');
  if (present === undefined) return false;
  return Object.entries(wanted).every(
    ([name, entry]) =>
      name === '' || (entry.optional && !present[name]) || present[name]?.version === entry.version,
  );
}

function packagesOf(file) {
  try {
    return JSON.parse(readFileSync(inRoot(file), 'utf8')).packages;
  } catch {
    return undefined;
  }
}

/** Throws if node_modules is a link, because `npm ci` would empty the folder of another checkout. */
function refuseForeignFolder() {
  const folder = inRoot('node_modules');
  const isLink = lstatSync(folder, { throwIfNoEntry: false })?.isSymbolicLink() ?? false;
  if (!isLink) return;
  let target = 'a missing folder';
  try {
    target = realpathSync(folder);
  } catch {
    // A dangling link keeps the text above.
  }
  throw new Failure(
    `node_modules is a link to ${target}, which does not match package-lock.json. ` +
      'Run npm ci there, or remove the link.',
  );
}
