import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { readProject } from '../tidy/project';

/** Goal: everything has one version, and one command changes it. Method: run the command in a copy of the files. */
const project = readProject(path.join(__dirname, '../..'));
const { version } = JSON.parse(project.text('package.json')) as { version: string };
const VERSIONED =
  /(package(-lock)?\.json|\.toml|__init__\.py|Chart\.yaml)$|^(docs\/operations|docker|\.env\.)/i;

let cwd: string;
beforeEach(() => {
  cwd = mkdtempSync(path.join(os.tmpdir(), 'agentstate-version-'));
  for (const file of project.matching(VERSIONED)) {
    mkdirSync(path.dirname(path.join(cwd, file)), { recursive: true });
    writeFileSync(path.join(cwd, file), project.text(file));
  }
});
afterEach(() => rmSync(cwd, { recursive: true }));

const setVersion = (next: string) =>
  spawnSync(process.execPath, [path.join(__dirname, 'set-version.mjs'), next], { cwd, encoding: 'utf8' });

test('all files have the version of the server', () => {
  expect(setVersion(version)).toMatchObject({ status: 0, stdout: '' });
});

test('sets every version, and the client that each adapter requires', () => {
  setVersion('70.8.9');
  const changed = readProject(cwd);
  const count = (file: string) => changed.text(file).split('70.8.9').length - 1;
  const adapters = changed.matching(/^sdks\/\w+\/(?!client|server)[\w-]+\/(package\.json|pyproject\.toml)$/);
  expect(adapters.length).toBeGreaterThan(5);
  expect([...adapters, 'package-lock.json'].filter((file) => count(file) !== 2)).toEqual([]);
  const others = changed.matching(/^(?!package-lock|docs)/);
  // A dependency's 10.4.0 is not the version 0.4.0.
  const hasOldVersion = (file: string) =>
    changed
      .text(file)
      .match(/\d+\.\d+\.\d+/g)
      ?.includes(version);
  expect(others.filter(hasOldVersion)).toEqual([]);
});

test.each(['', 'v1.0.0', '1.0'])('refuses "%s"', (next) => {
  expect(setVersion(next)).toMatchObject({ status: 2, stdout: '' });
});
