import { Failure } from './failure.mjs';
import { runProgram } from './program.mjs';

const USAGE = `usage: npm run fuzz -- [--seconds N] [--seed S] [target...]

Feeds mutated inputs to the parsers, each target for N seconds (default 60), from seed S (default: a new one).
Without a target, runs all: frame, hello, wal, wal-records, token, sse, command, message-form, raft-message,
configuration, peer-bodies. An input that violates a rule is printed as hex, with the file in which to save it.`;

/** Runs the fuzz targets and resolves to the exit code. The gate also runs these tests, but only briefly. */
export async function runFuzz(args) {
  const { seconds, seed, targets } = parse(args);
  const names = targets.length === 0 ? '' : `(${targets.join('|')})$`;
  const jest = ['--runInBand', '--testPathPatterns=\\.fuzz\\.spec\\.ts$', `--testNamePattern=^fuzz ${names}`];
  const environment = {
    AGENTSTATE_FUZZ_SECONDS: `${seconds}`,
    ...(seed === undefined ? {} : { AGENTSTATE_FUZZ_SEED: `${seed}` }),
  };
  return runProgram('node_modules/jest/bin/jest.js', jest, environment);
}

function parse(args) {
  const options = { seconds: 60, seed: undefined, targets: [] };
  for (let at = 0; at < args.length; at++) {
    const arg = args[at];
    if (arg === '--seconds' || arg === '--seed') {
      const value = Number(args[++at]);
      if (!Number.isSafeInteger(value) || value < 0) throw new Failure(USAGE);
      options[arg.slice(2)] = value;
    } else if (/^[a-z-]+$/.test(arg) && !arg.startsWith('-')) options.targets.push(arg);
    else throw new Failure(USAGE);
  }
  return options;
}
