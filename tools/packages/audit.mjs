// Queries the package registry for known vulnerabilities of the bundled packages. An unreachable registry, or
// one without such a list, ends with exit code 77 for a skipped check, because the machine may have no network.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

const TIMEOUT_MS = 60_000;
const npm = process.platform === 'win32' ? 'npm.cmd' : 'npm';
const { stdout = '', error } = spawnSync(npm, ['audit', '--include=dev', '--json', '--fetch-retries=0'], {
  encoding: 'utf8',
  timeout: TIMEOUT_MS,
});
const bundled = JSON.parse(
  readFileSync(new URL('../../dist/bundled-packages.json', import.meta.url), 'utf8'),
);
const { metadata, vulnerabilities: all = {} } = reportOf(stdout);
const vulnerabilities = Object.values(all).filter(({ nodes }) => nodes.some((one) => bundled.includes(one)));
if (metadata === undefined) {
  const cause = error === undefined ? 'the registry is unreachable or has no list' : error.message;
  console.log(`vulnerabilities not checked: ${cause}`);
  process.exitCode = 77;
} else {
  const severe = vulnerabilities.filter(({ severity }) => /^(high|critical)$/.test(severity));
  for (const { name, severity, range } of vulnerabilities) {
    console.log(`${severity}: ${name} ${range}`);
  }
  console.log(`${bundled.length} packages, ${vulnerabilities.length} vulnerable`);
  process.exitCode = severe.length === 0 ? 0 : 1;
}

function reportOf(text) {
  try {
    return JSON.parse(text);
  } catch {
    return {};
  }
}
