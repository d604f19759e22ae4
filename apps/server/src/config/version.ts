import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';

/**
 * Reads the version from the nearest package.json above, which the build also writes into `dist/program`.
 * Importing it as a module would make the compiler copy it into `dist/`, where its `imports` paths are wrong.
 */
export function programVersion(): string {
  let folder = __dirname;
  while (!existsSync(path.join(folder, 'package.json'))) folder = path.dirname(folder);
  const manifest = JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8')) as { version: string };
  return manifest.version;
}
