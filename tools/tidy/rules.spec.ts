import { leftovers, links, machinePaths, readmes, releasedLinks } from './documents';
import { names } from './names';
import { Project, type Rule } from './project';

/** Goal: each rule reports violations and nothing else. Method: small artificial projects, valid and invalid. */
const findings = (rule: Rule, files: Record<string, string>): readonly string[] =>
  rule(new Project(new Map(Object.entries(files)))).map(
    ({ file, line, message }) => `${file}:${line} ${message}`,
  );

test.each(['TO' + 'DO: later', 'FIX' + 'ME', 'X' + 'XX'])('the mark %s is reported', (mark) => {
  expect(findings(leftovers, { 'a.ts': `x;\n// ${mark}\n` })).toEqual([expect.stringContaining('a.ts:2')]);
  expect(findings(leftovers, { '.ci/run': `# ${mark}\n` })).toHaveLength(1);
});

describe('names', () => {
  test.each(['libs/raft/src/utils.ts', 'libs/helpers/a.ts', 'apps/cli/src/logText.ts', 'e2e/wal-helpers.ts'])(
    '%s is reported',
    (file) => {
      expect(findings(names, { [file]: '' })).toHaveLength(1);
    },
  );

  test.each(['libs/raft/src/log-unstable.ts', 'apps/server/src/auth/token.guard.ts', 'jest.e2e.config.cjs'])(
    '%s is allowed',
    (file) => {
      expect(findings(names, { [file]: '' })).toEqual([]);
    },
  );
});

describe('documents', () => {
  test('a library without a README is reported', () => {
    expect(findings(readmes, { 'libs/wal/src/index.ts': '' })).toHaveLength(1);
    expect(findings(readmes, { 'libs/wal/src/index.ts': '', 'libs/wal/README.md': '' })).toEqual([]);
  });

  test('absolute paths and private registries are reported', () => {
    const home = ['', 'home', 'ada', 'agentstate'].join('/');
    expect(findings(machinePaths, { 'a.md': `see ${home}` })).toHaveLength(1);
    expect(findings(machinePaths, { '.npmrc': 'registry=https://npm.example.com' })).toHaveLength(1);
    const lock = (host: string): string => `"resolved": "https://${host}/x/-/x-1.tgz"`;
    expect(findings(machinePaths, { 'package-lock.json': lock('npm.example.com') })).toHaveLength(1);
    expect(findings(machinePaths, { 'package-lock.json': '"version": "1.0.0"' })).toEqual([]);
    expect(findings(machinePaths, { 'a.md': 'https://example.com/home/ada and ./home/ada' })).toEqual([]);
  });

  test('broken links are reported, except in code', () => {
    const b = '# What it *is*, and is not\n';
    const good =
      '[b](docs/b.md#what-it-is-and-is-not) [c](https://x.org) [d](docs/) `[e](f)`\n```\n[g](h)\n```\n';
    expect(findings(links, { 'a.md': good, 'docs/b.md': b })).toEqual([]);
    expect(findings(links, { 'a.md': '[b](docs/c.md)', 'docs/b.md': b })).toHaveLength(1);
    expect(findings(links, { 'a.md': '\n[b](docs/b.md#other)', 'docs/b.md': b })).toEqual([
      'a.md:2 docs/b.md#other: no such heading',
    ]);
  });
});

test('a released link to a missing page or heading is reported', () => {
  const list = 'docs/a.md\ndocs/a.md#kept\ndocs/a.md#renamed\ndocs/moved.md\n';
  expect(findings(releasedLinks, { 'tools/tidy/released-links.txt': list, 'docs/a.md': '# Kept\n' })).toEqual(
    [
      'tools/tidy/released-links.txt:3 docs/a.md#renamed: no such heading',
      'tools/tidy/released-links.txt:4 docs/moved.md: no such file',
    ],
  );
});
