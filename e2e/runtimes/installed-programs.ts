import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';

/** A runtime that is available from npm. Its package has an optional dependency with the binary for each platform. */
export interface RuntimePackage {
  readonly name: string;
  /** Exact version, so that a test uses the same program everywhere. */
  readonly version: string;
  /** The scope of the packages with the binaries, and the path of the binary in them. */
  readonly scope: string;
  readonly binary: string;
}

const INSTALL_DEADLINE_MS = 120_000;

/**
 * Installs the runtime below `folder` and returns the path of its program, or `undefined` without a registry or a
 * binary for this platform. Runs no scripts of the package. Synchronous, because the names of tests depend on the
 * result.
 */
export function installedRuntime(
  folder: string,
  { name, version, scope, binary }: RuntimePackage,
): string | undefined {
  const project = path.join(folder, 'installed', name);
  mkdirSync(project, { recursive: true });
  writeFileSync(path.join(project, 'package.json'), '{"private":true}');
  const flags = ['--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund', '--no-package-lock'];
  const { status } = spawnSync('npm', ['install', ...flags, `${name}@${version}`], {
    cwd: project,
    timeout: INSTALL_DEADLINE_MS,
  });
  if (status !== 0) return undefined;
  const binaries = path.join(project, 'node_modules', scope);
  if (!existsSync(binaries)) return undefined;
  return readdirSync(binaries)
    .map((platform) => path.join(binaries, platform, binary))
    .find((program) => spawnSync(program, ['--version']).status === 0);
}
