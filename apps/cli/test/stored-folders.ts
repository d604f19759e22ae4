import { hash } from 'node:crypto';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';

/** Has a folder for each data format, which the release of its time has written. */
export const FIXTURES = path.join(__dirname, '../../../e2e/fixtures/data-formats');

const folders: string[] = [];
afterEach(() => folders.splice(0).forEach((folder) => rmSync(folder, { recursive: true })));

/** Returns a folder that is removed after the test: empty, or with the data of a fixture. */
export function newFolder(fixture?: string): string {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'agentstate-cli-'));
  folders.push(folder);
  if (fixture !== undefined) cpSync(path.join(FIXTURES, fixture, 'data'), folder, { recursive: true });
  return folder;
}

/** Lists everything in a folder, including empty folders and the lock. Files have their time and digest. */
export const listing = (folder: string): readonly string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .sort()
    .map((name) => {
      const file = path.join(folder, name);
      const stats = statSync(file);
      return stats.isFile() ? `${name} ${stats.mtimeMs} ${hash('sha256', readFileSync(file))}` : name;
    });
