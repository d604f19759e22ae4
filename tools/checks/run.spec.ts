import { spawnSync } from 'node:child_process';
import { symlinkSync } from 'node:fs';
import path from 'node:path';
import { Scratch } from '../launcher/scratch';

// Goal: a check that did not run never counts as passed. Method: run small lists of checks in a process of their own.

const scratch = new Scratch();
afterAll(() => scratch.clear());

function run(checks: object[], args: string[] = [], env = {}) {
  const list = checks.map((check) => ({ name: 'one', set: 'test', seconds: 1, command: 'true', ...check }));
  const script = `import { jest } from './list.mjs'; import { runChecks } from './run.mjs';
    const list = ${JSON.stringify(list)}.map((check) => ({ ...check, ...(check.files && jest(check.files)) }));
    process.exitCode = await runChecks(list, ${JSON.stringify(args)}, async () => {});`;
  const { status, stdout } = spawnSync(process.execPath, ['--input-type=module', '--eval', script], {
    cwd: __dirname,
    env: { ...process.env, ...env },
    encoding: 'utf8',
  });
  return { status, stdout, total: stdout.trimEnd().split('\n').at(-1) };
}

const suite = (tests: string, code = 0) => ({
  isSuite: true,
  command: `echo '<testsuite>${tests}</testsuite>' >"$TEST_REPORTS/a.xml"; exit ${code}`,
});
const testcase = (result = '') => `<testcase classname="file" name="test">${result}</testcase>`;

test('adds up commands and tests, and prints the reasons of skipped ones', () => {
  const { stdout, ...result } = run([
    {},
    { command: 'echo no engine; exit 77' },
    { command: 'echo no time; echo 4 passed, 0 failed, 3 skipped' },
    suite(testcase() + testcase() + testcase('<skipped message="no data"/>')),
  ]);
  expect(result).toEqual({ status: 0, total: '7 passed, 0 failed, 5 skipped' });
  expect(stdout).toContain('skip one: no engine\n');
  expect(stdout).toContain('skip one: no time\n');
  expect(stdout).toContain('skip one: file > test: no data\n');
});

test.each([
  ['a failed command', { command: 'false; true' }, 'exit code 1'],
  ['a killed command', { command: 'kill -KILL $$' }, 'SIGKILL'],
  ['a failed test', suite(testcase('<failure>wrong sum</failure>')), 'wrong sum'],
  ['a suite without a report', { isSuite: true }, 'found no test'],
  ['a suite without tests', suite(''), 'found no test'],
  ['an incomplete report', suite('<testcase'), 'unreadable report'],
  ['a pattern for which Jest finds no file', { files: 'nowhere/.*.spec.ts' }, 'No tests found'],
])('%s fails the run, and the other checks continue', (_, check, reason) => {
  const { stdout, ...result } = run([check, {}]);
  expect(result).toEqual({ status: 1, total: '1 passed, 1 failed, 0 skipped' });
  expect(stdout).toContain(reason);
});

test('a suite that crashes after its tests fails', () => {
  expect(run([suite(testcase(), 3)])).toMatchObject({ status: 1, total: '1 passed, 1 failed, 0 skipped' });
});

test('a missing program fails only the checks that need it', async () => {
  const PATH = await scratch.folder();
  symlinkSync('/bin/bash', path.join(PATH, 'bash'));
  const { stdout, ...result } = run([{ needs: ['shellcheck'] }, { uses: ['shellcheck'] }], [], { PATH });
  expect(result).toEqual({ status: 1, total: '1 passed, 1 failed, 0 skipped' });
  expect(stdout).toContain('FAIL one: shellcheck is not installed');
});

describe('arguments', () => {
  const LIST = [
    { name: 'unit', seconds: 2 },
    { name: 'e2e/a', set: 'gate', seconds: 3 },
    { name: 'e2e/b', set: 'all', seconds: 4 },
    { name: 'containers', set: 'full', seconds: 8 },
  ];

  test.each([
    ['--set gate', 'e2e/a unit'],
    ['--set all', 'e2e/b e2e/a unit'],
    ['--set gate --full', 'containers e2e/b e2e/a unit'],
    ['--only unit,e2e/a e2e', 'e2e/b e2e/a unit'],
    ['--full --shard 1/2', 'containers'],
    ['--full --shard 2/2', 'e2e/b e2e/a unit'],
  ])('%s selects %s', (args, names) => {
    expect(run(LIST, ['--list', ...args.split(' ')]).stdout.match(/^\S+/gm)).toEqual(names.split(' '));
  });

  test.each(['e2', '--only=', '--set=none', '--shard=3/2', '--ful'])('%s is refused', (arg) => {
    expect(run(LIST, [arg])).toMatchObject({ status: 2, stdout: '' });
  });
});
