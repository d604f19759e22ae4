// @ts-check
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { parseXml, XmlElement } from '@rgrove/parse-xml';

/**
 * @typedef {object} Result
 * @property {number} passed
 * @property {string[]} failed The name and the error of each failed test.
 * @property {string[]} skipped The name and the reason of each skipped test.
 */

/** The exit code of a command that this machine can't run, as in Automake. Its last line is the reason. */
const SKIPPED = 77;
const ERROR_LINES = 25;

/**
 * Counts the tests in the JUnit reports of a suite. Other commands have no folder of `reports`.
 * @param {{ code: number, output: string }} exit
 * @param {string | undefined} reports
 * @returns {Result}
 */
export function resultOf({ code, output }, reports) {
  const lastLines = output.trimEnd().split('\n').slice(-ERROR_LINES);
  if (code === SKIPPED) return { passed: 0, failed: [], skipped: lastLines.slice(-1) };
  const result = reports === undefined ? ofCommand(code, lastLines) : read(reports);
  if (result.failed.length > 0) return result;
  if (code !== 0) return { ...result, failed: [[`exit code ${code}`, ...lastLines].join('\n')] };
  return result.passed + result.skipped.length > 0 ? result : { ...result, failed: ['found no test'] };
}

/**
 * A command counts as one test, unless it ends with a total of its own. The line above that explains the skipped tests.
 * @type {(code: number, lines: string[]) => Result}
 */
function ofCommand(code, lines) {
  const [, passed = code === 0, skipped = 0] =
    /^(\d+) passed, 0 failed, (\d+) skipped$/.exec(lines.at(-1) ?? '') ?? [];
  return { passed: Number(passed), failed: [], skipped: Array(Number(skipped)).fill(lines.at(-2)) };
}

/** @type {(reports: string) => Result} */
function read(reports) {
  /** @type {Result} */
  const result = { passed: 0, failed: [], skipped: [] };
  for (const file of readdirSync(reports)) {
    // Names of tests may contain characters that XML forbids.
    const xml = readFileSync(path.join(reports, file), 'utf8').replaceAll(/[^\P{C}\n\t]/gu, '');
    for (const test of elements(parseXml(xml), 'testcase')) {
      const name = `${test.attributes['classname']} > ${test.attributes['name']?.trim()}`;
      const [failure] = [...elements(test, 'failure'), ...elements(test, 'error')];
      const [skip] = elements(test, 'skipped');
      if (failure) result.failed.push([name, ...failure.text.split('\n', ERROR_LINES)].join('\n'));
      else if (skip) result.skipped.push([name, skip.attributes['message'] ?? []].flat().join(': '));
      else result.passed++;
    }
  }
  return result;
}

/** @type {(parent: { children: unknown[] }, name: string) => XmlElement[]} */
function elements({ children }, name) {
  return children
    .filter((child) => child instanceof XmlElement)
    .flatMap((child) => (child.name === name ? [child] : elements(child, name)));
}
