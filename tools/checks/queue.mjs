// @ts-check
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { report, step } from '../runner/step.mjs';
import { resultOf } from './results.mjs';

/** @import { Check } from './list.mjs' */
/** @import { Result } from './results.mjs' */

/** Tests of whole processes spend much of their time waiting, so more checks run at once than there are cores. */
const LANES = os.availableParallelism() + 1;

/** @type {(result: Result) => string} */
export const counts = ({ passed, failed, skipped }) =>
  `${passed} passed, ${failed.length} failed, ${skipped.length} skipped`;

/**
 * Starts the checks in their order, also after a failure, and returns the sum of their results.
 * @param {Check[]} checks
 * @param {Map<string, string>} problems The programs that are not usable, with their error messages.
 * @param {AbortSignal} interruption Fails the checks that have not started.
 * @returns {Promise<Result>}
 */
export async function runQueue(checks, problems, interruption) {
  /** @type {Result} */
  const sum = { passed: 0, failed: [], skipped: [] };
  const waiting = [...checks];
  // Lanes without a check of their own become workers of Jest.
  const workers = Math.max(1, LANES + 1 - checks.length);
  // Each running check listens for SIGINT.
  process.setMaxListeners(LANES + 10);
  const lane = async () => {
    for (let check; (check = waiting.shift());) {
      const { name, needs = [] } = check;
      const failed = interruption.aborted
        ? ['interrupted']
        : needs.flatMap((program) => problems.get(program) ?? []);
      const result = failed.length > 0 ? { passed: 0, failed, skipped: [] } : await run(check, workers);
      sum.passed += result.passed;
      sum.failed.push(...result.failed.map((text) => `${name}: ${text}`));
      sum.skipped.push(...result.skipped.map((text) => `${name}: ${text}`));
    }
  };
  await Promise.all(Array.from({ length: LANES }, lane));
  return sum;
}

/** @type {(check: Check, workers: number) => Promise<Result>} */
async function run({ name, command, isSuite }, workers) {
  const reports = mkdtempSync(path.join(os.tmpdir(), 'agentstate-reports-'));
  const exit = await step(name, 'bash', ['-ec', command], { TEST_REPORTS: reports, TEST_WORKERS: workers });
  /** @type {Result} */
  let result;
  try {
    result = resultOf(exit, isSuite ? reports : undefined);
  } catch (error) {
    result = { passed: 0, failed: [`unreadable report: ${String(error)}`], skipped: [] };
  }
  rmSync(reports, { recursive: true, force: true });
  const hasFailed = result.failed.length > 0;
  if (hasFailed) console.log(exit.output.trimEnd().replaceAll(/^/gm, '     '));
  report(name, !hasFailed && (result.passed > 0 || 'skip'), exit.took, isSuite ? counts(result) : '');
  return result;
}
