import { CHECKS } from '../checks/list.mjs';
import { runChecks } from '../checks/run.mjs';
import { buildIfNeeded, buildProgram, buildSdks, buildSoak, rebuild } from './build.mjs';
import { Failure } from './failure.mjs';
import { runFuzz } from './fuzz.mjs';
import { installIfNeeded } from './install.mjs';
import { makeKeys } from './keys.mjs';
import { runProgram } from './program.mjs';

const USAGE = `usage: node tools/run.mjs <task> [arguments]

  start     run one node on http://127.0.0.1:8080 with data in ./data
  test      run the unit tests, a node and a cluster, or the named checks
  test-all  run every check that needs no container engine
  prepare   install and build, unless that is up to date
  build     build everything into dist/
  program   build only the server, as the wheel and the image contain it
  sdks      build only the TypeScript client and the adapters
  package   build both, as the npm package contains them
  release   build the packages of a release into dist/release
  bench     run the benchmarks
  cluster   run three nodes in three regions on this machine
  sim       run the deterministic simulator
  soak      run three nodes for an hour, with kills, floods and sick nodes
  fuzz      test the parsers with mutated inputs
  keys      add new keys to .env
`;

const WINDOWS = 'The AgentState server does not run on Windows. Use WSL or Docker.';

/** People get a greeting and readable logs; programs get JSON. */
const READABLE = process.stdout.isTTY ? ['--readable'] : [];

/** Compiled programs, by the task that runs them. */
const PROGRAMS = {
  bench: 'dist/bench/run.js',
  cluster: 'dist/tools/cluster/run.js',
  sim: 'dist/libs/testkit/src/simulator/run.js',
  soak: 'dist/e2e/soak/run.js',
};

const BUILDS = {
  build: rebuild,
  program: buildProgram,
  sdks: buildSdks,
  package: () => Promise.all([buildProgram(), buildSdks()]),
};

/** Runs a task and resolves to the exit code: 0 for success, 1 for failure, 2 for invalid usage. */
export async function main([task, ...rest]) {
  try {
    if (process.platform === 'win32' && ![...Object.keys(BUILDS), 'keys'].includes(task))
      throw new Failure(WINDOWS);
    switch (task) {
      case 'start':
        await prepare();
        return await runProgram('bin/agentstate', ['serve', ...READABLE, ...rest], { DEV_MODE: 'true' });
      case 'test':
        return await runChecks(CHECKS, rest, prepare);
      case 'test-all':
        return await runChecks(CHECKS, ['--set=all', ...rest], prepare);
      case 'prepare':
        await prepare();
        return 0;
      case 'build':
      case 'program':
      case 'sdks':
      case 'package':
        await installIfNeeded();
        await BUILDS[task]();
        return 0;
      case 'release':
        await installIfNeeded();
        await rebuild();
        return await runProgram('tools/release/build.mjs', rest, {});
      case 'fuzz':
        await installIfNeeded();
        return await runFuzz(rest);
      case 'keys':
        return makeKeys(rest);
      case 'cluster':
        await prepare();
        return await runProgram(PROGRAMS.cluster, rest, {}, { readsTerminal: true });
      case 'soak':
        await prepare();
        await buildSoak();
        return await runProgram(PROGRAMS.soak, rest, {});
      case 'bench':
      case 'sim':
        await prepare();
        return await runProgram(PROGRAMS[task], rest, {});
      default:
        process.stderr.write(USAGE);
        return 2;
    }
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    process.stderr.write(`\n${error.message}\n`);
    return 1;
  }
}

async function prepare() {
  await installIfNeeded();
  await buildIfNeeded();
}
