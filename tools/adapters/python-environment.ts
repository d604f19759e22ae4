import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { type Project, ROOT } from './project';

export const SDKS = path.join(ROOT, 'sdks/python');
export const PYTHON = '.venv/bin/python';
/** Oldest first. */
export const SUPPORTED = ['3.10', '3.11', '3.12', '3.13', '3.14'];

/** Returns the path of a Python version, if PATH or pyenv provides it. */
export function interpreter(version: string): string | undefined {
  const env = { ...process.env, PYENV_VERSION: version };
  const script = 'import sys; print(sys.executable)';
  const { status, stdout } = spawnSync(`python${version}`, ['-c', script], { env, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

/** The file with the exact versions that an adapter is tested with. */
export const pinsOf = (adapter: string): string => path.join(SDKS, adapter, 'tests/requirements.txt');

/** uv installs a framework in seconds; pip takes about a minute for each project. */
export async function uv(project: Project, ...args: string[]): Promise<void> {
  await project.run(path.join(SDKS, 'client/check.sh'), ['install']);
  await project.run(path.join(SDKS, 'client/.venv/bin/uv'), args, { VIRTUAL_ENV: project.path('.venv') });
}
