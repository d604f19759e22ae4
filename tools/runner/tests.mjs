import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { inRoot, ROOT } from './root.mjs';
import { nodeStep, report } from './step.mjs';

const E2E = '--config=jest.e2e.config.cjs';
/** Tests of whole processes that `npm test` includes: a node, and a cluster under `npm run cluster`. */
const SMOKE = ['e2e/node/single-node.e2e.ts', 'e2e/cluster/cluster-commands.e2e.ts'];

const CRUISER = 'dependency-cruiser/bin/dependency-cruise.mjs';
/** Scenarios with whole simulated clusters, and tests with many random inputs. */
const SIMULATIONS = 'libs/testkit/src/simulator/|\\.(fuzz|property)\\.spec\\.ts$';
/** Unit tests that take about ten seconds or more. */
const SLOW_UNITS = [
  'apps/server/test/(hardening|stream-text|data-folder|tls|starting).spec.ts',
  'libs/replication/src/features/changes/remote-history.spec.ts',
  'libs/wal/src/damage.spec.ts',
];
const BACKUP = 'e2e/restore/backup.e2e.ts';
const ADAPTERS = [E2E, '--roots=<rootDir>/tools/adapters'];

/**
 * `npm test` runs the quick steps, `npm run test:all` all of them. Steps with a tool use one core each and start
 * first. A Jest step counts each of its tests; any other step counts as one test.
 */
const STEPS = [
  { label: 'format', tool: 'prettier/bin/prettier.cjs', args: ['--check', '--cache', '.'] },
  { label: 'lint', tool: 'eslint/bin/eslint.js', args: ['.', '--max-warnings=0'], isInBackground: true },
  { label: 'types', tool: 'typescript/bin/tsc', args: ['-p', 'tsconfig.source.json'] },
  { label: 'types', tool: 'typescript/bin/tsc', args: ['-p', 'apps/console'] },
  {
    label: 'imports',
    tool: CRUISER,
    args: [
      '--config=tools/lint/imports.cjs',
      'apps',
      'libs',
      'sdks/typescript/client',
      'bench',
      'e2e',
      'tools',
    ],
  },
  {
    label: 'folders',
    tool: CRUISER,
    args: ['--config=tools/lint/folders.cjs', 'apps/server', 'libs/replication', 'libs/state-machine'],
  },
  { label: 'unused', tool: 'knip/bin/knip.js', args: [] },
  // Every export of the TypeScript SDK has a doc comment.
  {
    label: 'reference',
    tool: 'typedoc/bin/typedoc',
    args: ['--options', 'sdks/typescript/client/typedoc.json', '--emit', 'none'],
  },
  // Some tests wait for sockets and timers, so there are more workers than cores.
  {
    label: 'unit',
    workers: os.availableParallelism() + 1,
    jest: ['/node_modules/', SIMULATIONS, ...SLOW_UNITS].map(ignored),
  },
  { label: 'smoke', jest: [E2E, ...SMOKE], isInBackground: true },
  {
    label: 'e2e',
    isLong: true,
    jest: [E2E, '--roots=<rootDir>/e2e', ...[...SMOKE, BACKUP, 'e2e/slow/'].map(ignored)],
  },
  { label: 'slow-unit', isLong: true, jest: SLOW_UNITS },
  { label: 'simulations', isLong: true, jest: [SIMULATIONS] },
  // The first run builds an S3 server, which takes some minutes and needs Go.
  { label: 'backup', isLong: true, jest: [E2E, BACKUP] },
  { label: 'docs', isLong: true, jest: [E2E, '--roots=<rootDir>/tools/docs'] },
  // Both steps use the same projects if ADAPTER_PROJECTS names a folder.
  { label: 'adapter-lint', isLong: true, jest: ADAPTERS, env: { ADAPTER_CHECKS: 'static' } },
  { label: 'adapters', isLong: true, jest: ADAPTERS, env: { ADAPTER_CHECKS: 'tests' } },
  { label: 'faults', isLong: true, jest: ['--config=jest.slow.config.cjs'] },
];

/** An argument that makes Jest skip a file. */
function ignored(file) {
  return `--testPathIgnorePatterns=${file}`;
}

/** Maximum number of lines of a failed test that are repeated at the end. */
const FAILURE_LINES = 25;

const labels = (steps) => [...new Set(steps.map(({ label }) => label))].join(', ');

const USAGE = `usage: npm test -- [--only step,step] [--shard 1/4] [--summary file]
steps of npm test: ${labels(STEPS.filter(({ isLong }) => !isLong))}
npm run test:all adds: ${labels(STEPS.filter(({ isLong }) => isLong))}
--shard 1/4 runs the first quarter of a step's test files, one at a time
`;

/** Runs the chosen steps, even if one fails, and prints the total. Resolves to the exit code. */
export async function runTests(args, { all }) {
  const options = parse(args);
  if (options === undefined) {
    process.stderr.write(USAGE);
    return 2;
  }
  const folder = mkdtempSync(path.join(os.tmpdir(), 'agentstate-test-'));
  const sum = { passed: 0, failed: 0, leftOut: 0 };
  const failures = [];
  try {
    const add = (counts) => {
      for (const key of Object.keys(sum)) sum[key] += counts[key];
      failures.push(...counts.failures);
    };
    const chosen = STEPS.filter(({ label, isLong }) => options.only?.includes(label) ?? (all || !isLong));
    const run = (one) => (one.tool ? toolStep(one) : jestStep(one, folder, options.shard));
    // ESLint takes as long as all other tools together, and the smoke tests mostly wait.
    const inBackground = Promise.all(chosen.filter(({ isInBackground }) => isInBackground).map(run));
    for (const one of chosen.filter(({ isInBackground }) => !isInBackground)) add(await run(one));
    (await inBackground).forEach(add);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  const leftOut = sum.leftOut === 0 ? '' : ` (${sum.leftOut} left out)`;
  if (leftOut !== '') console.log(`some tests were left out${leftOut}; their output above gives the reasons`);
  // Repeat the failures at the end, because CI systems often keep only the last part of a long log.
  const again = failures.map((failure) => `${failure}\n`).join('');
  process.stdout.write(again);
  console.log(`${sum.passed} passed, ${sum.failed} failed`);
  if (options.summary !== undefined) {
    writeFileSync(options.summary, `${sum.passed} ${sum.failed}\n${again}`);
  }
  return sum.failed === 0 ? 0 : 1;
}

function parse(args) {
  const options = {};
  for (let index = 0; index < args.length; index += 2) {
    const value = args[index + 1];
    if (value === undefined) return undefined;
    if (args[index] === '--summary') options.summary = path.resolve(value);
    else if (args[index] === '--shard') options.shard = value;
    else if (args[index] === '--only') options.only = value.split(',');
    else return undefined;
  }
  const known = (options.only ?? []).every((name) => STEPS.some(({ label }) => label === name));
  return known ? options : undefined;
}

async function toolStep({ label, tool, args }) {
  const { code, output, took } = await nodeStep(label, [inRoot('node_modules', tool), ...args]);
  report(label, code === 0, took);
  if (code !== 0) console.log(indent(output));
  if (code === 0) return { passed: 1, failed: 0, leftOut: 0, failures: [] };
  return { passed: 0, failed: 1, leftOut: 0, failures: [`FAIL ${label}`] };
}

async function jestStep({ label, jest, env, workers }, folder, shard) {
  const file = path.join(folder, `${label}.json`);
  const summaries = path.join(folder, `${label}.txt`);
  const args = [inRoot('node_modules/jest/bin/jest.js'), '--ci', '--json', `--outputFile=${file}`, ...jest];
  if (shard !== undefined) args.push(`--shard=${shard}`, '--maxWorkers=1');
  else if (workers !== undefined) args.push(`--maxWorkers=${workers}`);
  const { code, output, took } = await nodeStep(label, args, {
    NESTED_SUMMARIES: summaries,
    ...env,
  });
  const counts = countsOf(file);
  // A test that runs Vitest or pytest writes one summary line, and counts as the tests of that run.
  const nested = existsSync(summaries) ? readFileSync(summaries, 'utf8') : '';
  for (const [, passed] of nested.matchAll(/(\d+) passed/g)) counts.passed += Number(passed) - 1;
  for (const [, skipped] of nested.matchAll(/(\d+) skipped/g)) counts.leftOut += Number(skipped);
  // Jest can fail without a failing test, for example if the configuration is invalid.
  if (code !== 0 && counts.failed === 0) {
    counts.failed = 1;
    counts.failures.push(`FAIL ${label}: Jest exited with code ${code}`);
  }
  const failed = counts.failed === 0 ? '' : `, ${counts.failed} failed`;
  const leftOut = counts.leftOut === 0 ? '' : `, ${counts.leftOut} left out`;
  report(label, counts.failed === 0, took, `${counts.passed} passed${failed}${leftOut}`);
  if (nested !== '') console.log(indent(nested));
  if (counts.failed > 0 || counts.leftOut > 0) console.log(indent(output));
  return counts;
}

/** Counts a suite that failed to load as one failed test. */
function countsOf(file) {
  try {
    const result = JSON.parse(readFileSync(file, 'utf8'));
    return {
      passed: result.numPassedTests,
      failed: result.numFailedTests + result.numRuntimeErrorTestSuites,
      leftOut: result.numPendingTests + result.numTodoTests,
      failures: result.testResults.flatMap(failuresOf),
    };
  } catch {
    return { passed: 0, failed: 1, leftOut: 0, failures: ['FAIL: Jest wrote no results'] };
  }
}

/** Formats the failed tests of a file, each with the first lines of its message. */
function failuresOf({ name, status, message, assertionResults }) {
  const file = path.relative(ROOT, name);
  const failed = assertionResults.filter((test) => test.status === 'failed');
  if (failed.length === 0) return status === 'failed' ? [failure(file, message)] : [];
  return failed.map((test) => failure(`${file} > ${test.fullName}`, test.failureMessages.join('\n')));
}

function failure(title, message) {
  const lines = stripVTControlCharacters(message).trimEnd().split('\n').slice(0, FAILURE_LINES);
  return [`FAIL ${title}`, ...lines.map((line) => `     ${line}`)].join('\n');
}

const indent = (output) => output.trimEnd().replace(/^/gm, '     ');
