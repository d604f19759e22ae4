// @ts-check
import { spawnSync } from 'node:child_process';
import { report, step } from '../runner/step.mjs';

/** @typedef {keyof typeof PROGRAMS} ProgramName */
/**
 * @typedef {object} Program
 * @property {string} [debian] Its Debian packages.
 * @property {string} [probe] A shell command that succeeds if it is installed. By default, its name is looked up on the PATH.
 */

/** The programs that checks can need, in addition to Node and npm. */
const PROGRAMS = {
  chromium: {
    debian: 'chromium-headless-shell',
    probe: 'for name in chromium{-headless-shell,,-browser} google-chrome; do $name --version && exit; done',
  },
  curl: { debian: 'curl' },
  git: { debian: 'git' },
  // Debian 12's version is too old for the modules that the checks compile.
  go: {},
  'nats-server': { debian: 'nats-server' },
  nginx: { debian: 'nginx' },
  openssl: { debian: 'openssl' },
  postgres: { debian: 'postgresql', probe: 'ls /usr/lib/postgresql/*/bin/pg_ctl || command -v pg_ctl' },
  promtool: { debian: 'prometheus' },
  python: { debian: 'python3-venv', probe: 'python3 -c "import ensurepip"' },
  qemu: {
    debian: 'qemu-user libstdc++6-arm64-cross libatomic1-arm64-cross',
    probe: 'command -v qemu-aarch64 && ls /usr/aarch64-linux-gnu/lib/libstdc++.so.6',
  },
  shellcheck: { debian: 'shellcheck' },
  zsh: { debian: 'zsh' },
};

/** @type {(name: ProgramName) => Program} */
const program = (name) => PROGRAMS[name];

/** @type {(name: ProgramName) => boolean} */
const isMissing = (name) =>
  spawnSync('bash', ['-c', program(name).probe ?? `command -v ${name}`]).status !== 0;

/**
 * Prepares the programs, and returns an error message for each that is not usable.
 * @param {ProgramName[]} names
 * @param {boolean} mayInstall
 * @returns {Promise<Map<ProgramName, string>>}
 */
export async function providePrograms(names, mayInstall) {
  const packages = names.filter(isMissing).flatMap((name) => program(name).debian ?? []);
  if (mayInstall && packages.length > 0) {
    // RUNLEVEL=1 keeps the packages from starting their servers; the tests start their own.
    const apt = `${process.getuid?.() === 0 ? 'env' : 'sudo -n'} DEBIAN_FRONTEND=noninteractive RUNLEVEL=1 apt-get -q`;
    await setUp('apt-get', `${apt} update; ${apt} install -y --no-install-recommends ${packages.join(' ')}`);
  }
  /** @type {Map<ProgramName, string>} */
  const problems = new Map();
  for (const name of names.filter(isMissing)) {
    const { debian } = program(name);
    problems.set(name, `${name} is not installed${debian ? ` (Debian: ${debian})` : ''}`);
  }
  // Concurrent checks share this environment, so none of them may create it.
  const usesPython = names.includes('python') && !problems.has('python');
  if (usesPython && !(await setUp('Python tools', 'sdks/python/client/check.sh install')))
    problems.set('python', 'sdks/python/client/check.sh install failed');
  return problems;
}

/** @type {(label: string, command: string) => Promise<boolean>} */
async function setUp(label, command) {
  const { code, output, took } = await step(label, 'bash', ['-c', command]);
  report(label, code === 0, took);
  if (code !== 0) console.log(output);
  return code === 0;
}
