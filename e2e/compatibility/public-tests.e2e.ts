import { execFile } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { parseXml, XmlElement } from '@rgrove/parse-xml';
import type { Project } from '../../tools/adapters/project';
import { Scratch } from '../../tools/launcher/scratch';
import { EXCEPTIONS, exceptionsOf, expectFailures, type Failures } from './exceptions';
import { removePrivateTests, replaceSdks, suitesOf } from './public-tests';
import { checkOut, describeReleases, RELEASES } from './releases';

// Goal: the public behaviour that a release has tested stays the same. Method: put today's server, SDKs and adapters into
// the files of the release, and run its tests unchanged, with its own launcher and test data.

/** `e2e`, `python` or `typescript`. By default, all suites run. */
const PART = process.env['RELEASE_PART'] ?? '';
/** The report of Jest. The tests of an adapter write their own next to it. */
const JEST_REPORT = 'junit.xml';
/** Only ends a hanging suite, whose tests have their own limits. */
const SUITE_DEADLINE_MS = 3_600_000;

// The suite ends first, so that its output is reported.
jest.setTimeout(SUITE_DEADLINE_MS + 60_000);
const scratch = new Scratch();
afterAll(() => scratch.clear());

const releases = RELEASES.filter(({ onlyManual }) => !onlyManual);
describeReleases(releases, (release) => {
  const suites = suitesOf(release);
  let tree: Project;
  beforeAll(async () => {
    tree = await checkOut(scratch, release);
    await replaceSdks(tree);
    await removePrivateTests(tree, [...suites.values()].flat());
  });

  test('each exception names a suite', () => {
    const sources = EXCEPTIONS.filter((entry) => entry.release === release.name).map(({ source }) => source);
    expect(sources.filter((source) => source !== 'manual' && !suites.has(source))).toEqual([]);
  });

  test.each([...suites.keys()].filter((suite) => suite.includes(`${PART}/`)))('%s', async (suite) => {
    expectFailures(await runSuite(tree, suite), exceptionsOf(release, suite));
  });
});

async function runSuite(tree: Project, suite: string): Promise<Failures> {
  const reports = await scratch.folder();
  const command = commandOf(suite);
  // `npm pack` must not start the release's build, which would write into today's `dist`.
  const env = { ...process.env, TEST_REPORTS: reports, npm_config_ignore_scripts: 'true' };
  const options = { cwd: tree.folder, env, maxBuffer: Infinity, timeout: SUITE_DEADLINE_MS };
  const error = await promisify(execFile)('bash', ['-c', `${command} >&2`], options).then(() => '', String);
  const files = (await readdir(reports)).filter((file) => suite.startsWith('e2e/') || file !== JEST_REPORT);
  const failures: Failures = new Map();
  let passed = 0;
  for (const file of files) {
    // Names of tests may contain characters that XML forbids.
    const xml = (await readFile(path.join(reports, file), 'utf8')).replaceAll(/[^\P{C}\n\t]/gu, '');
    for (const testCase of elements(parseXml(xml), ['testcase'])) {
      const { classname, name } = testCase.attributes;
      const [failure] = elements(testCase, ['failure', 'error']);
      if (failure !== undefined) failures.set(`${classname} > ${name?.trim()}`, failure.text);
      else if (elements(testCase, ['skipped']).length === 0) passed++;
    }
  }
  if (passed === 0) throw new Error(`No test has passed: ${command}\n${error}`);
  if (error !== '' && failures.size === 0) throw new Error(error);
  return failures;
}

/** Returns the command with which the release has run a suite. It writes JUnit reports into $TEST_REPORTS. */
function commandOf(suite: string): string {
  const jest = 'node_modules/.bin/jest --ci --config=jest.e2e.config.cjs --cacheDirectory=.jest';
  if (suite.startsWith('e2e/')) return `${jest} '^${suite}/'`;
  if (suite === 'sdks/python/client')
    return `${suite}/check.sh test --numprocesses=2 --junitxml="$TEST_REPORTS/pytest.xml"`;
  const [, language, adapter] = suite.split('/');
  return `${jest} '^tools/adapters/${language}.e2e.ts' -t '^${language}/${adapter} tests$'`;
}

function elements({ children }: Pick<XmlElement, 'children'>, names: readonly string[]): XmlElement[] {
  return children
    .filter((child) => child instanceof XmlElement)
    .flatMap((child) => (names.includes(child.name) ? [child] : elements(child, names)));
}
