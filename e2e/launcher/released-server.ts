import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { unpackCommit } from './released-commits';

const CACHE = path.join(__dirname, '../../node_modules/.cache/released-servers');
/** A built server needs only these files. */
const PROGRAM_FILES = ['package.json', 'bin', 'dist/program'];
/** Unlike `npm run build`, this leaves out the SDKs, the adapters and the tools. */
const BUILD = "import('./tools/runner/build.mjs').then(({ buildProgram }) => buildProgram())";

/** Limits a hang of the installation or the build. */
export const BUILD_TIMEOUT_MS = 900_000;

/** Returns the path of a commit's `bin/agentstate`. Builds it with that commit's dependencies, unless it is cached. */
export async function releasedServer(commit: string): Promise<string> {
  const folder = path.join(CACHE, `${commit}-${process.platform}-${process.arch}`);
  if (!existsSync(folder)) {
    const sources = await mkdtemp(path.join(os.tmpdir(), 'agentstate-release-'));
    try {
      await build(commit, sources);
      await keepProgram(sources, folder);
    } finally {
      await rm(sources, { recursive: true, force: true });
    }
  }
  return path.join(folder, 'bin/agentstate');
}

async function build(commit: string, sources: string): Promise<void> {
  const run = (command: string, ...args: string[]) =>
    promisify(execFile)(command, args, { cwd: sources, timeout: BUILD_TIMEOUT_MS });
  unpackCommit(commit, sources);
  await run('npm', 'ci', '--include=dev', '--ignore-scripts', '--prefer-offline');
  await run(process.execPath, '--eval', BUILD);
}

/** The folder gets its name last, so that an interrupted copy is never used. */
async function keepProgram(sources: string, folder: string): Promise<void> {
  await mkdir(CACHE, { recursive: true });
  const unfinished = await mkdtemp(`${folder}-`);
  for (const file of PROGRAM_FILES)
    await cp(path.join(sources, file), path.join(unfinished, file), { recursive: true });
  await rename(unfinished, folder);
}
