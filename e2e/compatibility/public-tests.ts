// The tests of public behaviour are the test files of the suites below, except those that import a private module.
import { execFileSync } from 'node:child_process';
import { cp, readdir, readFile, rm, symlink } from 'node:fs/promises';
import path from 'node:path';
import { type Project, ROOT } from '../../tools/adapters/project';
import type { Release } from './releases';

/**
 * Matches a test file, and captures the folder of its suite. The other folders of `e2e` test the operation of nodes, with
 * access to their files and links.
 */
const TEST_FILES = [
  /^(e2e\/(?:auth|mcp|objects|sdk|watch))\/[^/]+\.e2e\.ts$/,
  /^(sdks\/python\/(?!server\/)[^/]+)\/tests\/test_\w+\.py$/,
  /^(sdks\/typescript\/[^/]+)\/test\/[^/]+\.spec\.ts$/,
];

const PRIVATE_IMPORTS = [
  // A library of the server. The testkit only supports tests.
  /from '#(?!client'|testkit')/,
  // A source file that is not an entry point of its package.
  /from '\.[^']*\/src\/(?!(index|node|session-log)')/,
  // A Python module or name with a leading underscore.
  /^ *(from|import) agentstate[\w.]*\._/m,
  /^ *from agentstate[\w.]* import (.*|\([^)]*)\b_/m,
];

const TEST_FOLDERS = ['test', 'tests', 'testing'];

/** Returns the test files of a release, by the folder of their suite. */
export function suitesOf({ commit }: Release): Map<string, string[]> {
  const files = execFileSync('git', ['ls-tree', '-r', '--name-only', commit], {
    cwd: ROOT,
    encoding: 'utf8',
  });
  const suites = new Map<string, string[]>();
  for (const file of files.split('\n')) {
    const suite = TEST_FILES.map((pattern) => pattern.exec(file)?.[1]).find(Boolean);
    if (suite !== undefined) suites.set(suite, [...(suites.get(suite) ?? []), file]);
  }
  return suites;
}

export async function removePrivateTests(tree: Project, files: readonly string[]): Promise<void> {
  for (const file of files) {
    const text = await readFile(tree.path(file), 'utf8');
    if (PRIVATE_IMPORTS.some((pattern) => pattern.test(text))) await rm(tree.path(file));
  }
}

/** Replaces each client and adapter of a release by today's, and keeps the release's tests. */
export async function replaceSdks(tree: Project): Promise<void> {
  const manifests = await tree.run('bash', ['-c', 'ls sdks/*/*/{package.json,pyproject.toml}']);
  for (const manifest of manifests.trimEnd().split('\n')) {
    const released = tree.path(path.dirname(manifest));
    const current = path.join(ROOT, path.dirname(manifest));
    for (const part of await partsOf(released)) await rm(path.join(released, part), { recursive: true });
    // Copies, because npm and uv don't pack links.
    for (const part of await partsOf(current))
      await cp(path.join(current, part), path.join(released, part), { recursive: true });
  }
  const environment = 'sdks/python/client/.venv';
  await symlink(path.join(ROOT, environment), tree.path(environment));
}

async function partsOf(sdk: string): Promise<string[]> {
  return (await readdir(sdk)).filter((name) => !name.startsWith('.') && !TEST_FOLDERS.includes(name));
}
