import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { checkPackages, type LockedPackage, type Manifest, type PackageData } from './package-rules';

// Goal: all dependencies are pinned, come from the public registry, run no install scripts, and may be redistributed.
// Method: apply the rules to the lock file and the installed packages, and to artificial data that violates them.

const ROOT = path.join(__dirname, '../..');
const readJson = <Value>(file: string): Value =>
  JSON.parse(readFileSync(path.join(ROOT, file), 'utf8')) as Value;

test('the dependencies of this project follow the rules', () => {
  const { packages } = readJson<{ packages: Record<string, LockedPackage> }>('package-lock.json');
  const bundled = readJson<string[]>('dist/bundled-packages.json');
  const problems = checkPackages({
    bundled,
    locked: packages,
    project: readJson<LockedPackage>('package.json'),
    installed: (folder) => {
      const file = path.join(folder, 'package.json');
      return existsSync(path.join(ROOT, file)) ? readJson<Manifest>(file) : undefined;
    },
    npmrc: readFileSync(path.join(ROOT, '.npmrc'), 'utf8'),
  });
  expect(problems).toEqual([]);
  expect(bundled.length).toBeGreaterThan(50);
});

describe('the rules', () => {
  const good: LockedPackage = { version: '1.0.0', integrity: `sha512-${'A'.repeat(86)}==`, license: 'MIT' };
  const check = (
    entry: Partial<LockedPackage>,
    manifest: Manifest | undefined = { version: '1.0.0', license: 'MIT' },
    data: Partial<PackageData> = {},
  ): readonly string[] =>
    checkPackages({
      locked: { '': { dependencies: { a: '^1.0.0' } }, 'node_modules/a': { ...good, ...entry } },
      project: { dependencies: { a: '^1.0.0' } },
      installed: () => manifest,
      bundled: ['node_modules/a'],
      npmrc: 'ignore-scripts=true\n',
      ...data,
    });

  test('accept valid packages', () => {
    expect(check({})).toEqual([]);
    expect(check({ resolved: 'https://registry.npmjs.org/a/-/a-1.0.0.tgz' })).toEqual([]);
    for (const license of ['(MIT OR GPL-3.0)', 'MIT AND ISC', { type: 'ISC' }])
      expect(check({}, { version: '1.0.0', license })).toEqual([]);
    expect(check({}, { version: '1.0.0', licenses: [{ type: 'MIT' }, { type: 'GPL-2.0' }] })).toEqual([]);
    expect(check({}, { version: '1.0.0', license: 'GPL-3.0' }, { bundled: [] })).toEqual([]);
  });

  test.each<[string, Partial<LockedPackage>, Manifest?]>([
    ['digest', { integrity: undefined }],
    ['digest', { integrity: 'sha1-AAAA', dev: true }],
    ['comes from', { resolved: 'git+ssh://git@example.com/a.git' }],
    ['link', { link: true }],
    ['script', { hasInstallScript: true, dev: true }],
    ['license is GPL-3.0', {}, { version: '1.0.0', license: 'GPL-3.0' }],
    ['license is MIT AND GPL-3.0', {}, { version: '1.0.0', license: 'MIT AND GPL-3.0' }],
    ['license is unknown', {}, { version: '1.0.0' }],
    ['version 1.0.1 is installed', {}, { version: '1.0.1', license: 'MIT' }],
  ])('reject: %s', (reason, entry, manifest = { version: '1.0.0', license: 'MIT' }) => {
    expect(check(entry, manifest).join()).toContain(reason);
  });

  test('reject a binary for RocksDB that npm would leave out on the oldest supported Node', () => {
    const folder = 'node_modules/@harperfast/rocksdb-js-linux-arm64-glibc';
    const locked = { '': {}, [folder]: { ...good, optional: true, engines: { node: '^22.18.0' } } };
    expect(check({}, undefined, { locked, project: {} }).join()).toContain('remove its `engines`');
  });

  test('reject an outdated lock file, a missing package, and enabled install scripts', () => {
    expect(check({}, undefined, { installed: () => undefined })).toEqual(['a 1.0.0: is not installed']);
    expect(check({ optional: true, license: 'X' }, undefined, { installed: () => undefined })).toHaveLength(
      1,
    );
    expect(check({}, undefined, { project: { dependencies: { a: '^2.0.0' } } }).join()).toContain('^2.0.0');
    expect(check({}, undefined, { npmrc: '' })).toEqual(['.npmrc: ignore-scripts=true is missing']);
  });
});
