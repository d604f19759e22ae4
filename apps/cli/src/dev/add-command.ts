// npm can't install a folder of a git repository: `#path:` installs the repository's root under the folder's name (npm
// 11.19). So the server's package contains the tarballs of the SDKs, and this command adds them to a project.
import { spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { Command } from 'commander';
import { CommandFailure, UsageError } from '../terminal';

const VENDOR = 'vendor/agentstate';
const HELP = `
Copies the packages into ${VENDOR} of the current project, and installs them with its package manager. Commit
that folder. The client and all packages that you added earlier get the version of this program.

Examples:
  $ agentstate add client
  $ agentstate add langgraph
  $ agentstate add ai-sdk openai-agents claude-agent-sdk
`;

/** Relative to dist/program. */
const TARBALLS = path.join(__dirname, '../packages');
const TARBALL = /^agentstate-(.+?)-\d+\.\d+\.\d+.*\.tgz$/;
/** Package managers by their lock file. */
const INSTALLERS: Readonly<Record<string, string>> = {
  'package-lock.json': 'npm install',
  'pnpm-lock.yaml': 'pnpm add',
  'yarn.lock': 'yarn add',
  'bun.lock': 'bun add',
};

export function addCommand(): Command {
  return new Command('add')
    .description('install the TypeScript client and adapters into a project')
    .argument('<packages...>', 'client, or adapters such as langgraph')
    .addHelpText('after', HELP)
    .action((names: readonly string[]) => add(names.map((name) => name.replace(/^@agentstate\//, ''))));
}

function add(names: readonly string[]): void {
  const available = new Map(tarballsIn(TARBALLS).map((file) => [nameOf(file), file]));
  if (available.size === 0)
    throw new CommandFailure(
      'this installation has no TypeScript packages. Use the npm package of the server.',
    );
  const unknown = names.find((name) => !available.has(name));
  if (unknown !== undefined)
    throw new UsageError(`unknown package "${unknown}". Choose from: ${[...available.keys()].join(', ')}.`);

  const manifest = findUp(['package.json']) ?? path.resolve('package.json');
  if (!existsSync(manifest)) writeFileSync(manifest, '{\n  "private": true\n}\n');
  const project = path.dirname(manifest);
  const vendor = path.join(project, VENDOR);
  const isUsed = (file: string): boolean => readFileSync(manifest, 'utf8').includes(file);
  const earlier = tarballsIn(vendor).filter(isUsed);
  // An adapter needs the client of its own version, so all packages change together.
  const wanted = ['client', ...names, ...earlier.map(nameOf)];
  const packages = [...available]
    .filter(([name]) => wanted.includes(name))
    .map(([name, file]) => `@agentstate/${name}@file:${VENDOR}/${copyTarball(file, vendor)}`);
  install(packages, project);
  for (const file of earlier) if (!isUsed(file)) rmSync(path.join(vendor, file));
}

/** Returns the copy's name. It has a hash, because commits can share a version, and package managers cache by name. */
function copyTarball(file: string, folder: string): string {
  const content = readFileSync(path.join(TARBALLS, file));
  const copy = file.replace(/\.tgz$/, `-${hash('sha256', content).slice(0, 8)}.tgz`);
  mkdirSync(folder, { recursive: true });
  writeFileSync(path.join(folder, copy), content);
  return copy;
}

function install(packages: readonly string[], project: string): void {
  const lockFile = path.basename(findUp(Object.keys(INSTALLERS)) ?? 'package-lock.json');
  const command = [INSTALLERS[lockFile], ...packages].join(' ');
  // On Windows, package managers are scripts that need a shell.
  const { status } = spawnSync(command, { cwd: project, shell: true, stdio: 'inherit' });
  if (status !== 0)
    throw new CommandFailure(
      `the installation failed. Fix the error above, and run this in ${project}: ${command}`,
    );
}

function tarballsIn(folder: string): string[] {
  return existsSync(folder) ? readdirSync(folder).filter((file) => TARBALL.test(file)) : [];
}

function nameOf(tarball: string): string {
  return tarball.replace(TARBALL, '$1');
}

/** Returns the path of the nearest of these files, in a folder or above it. */
function findUp(names: readonly string[], folder: string = process.cwd()): string | undefined {
  const parent = path.dirname(folder);
  const found = names.map((name) => path.join(folder, name)).find((file) => existsSync(file));
  return found ?? (parent === folder ? undefined : findUp(names, parent));
}
