import { execFile } from 'node:child_process';
import { cp } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { Scratch } from '../../tools/launcher/scratch';
import { Cluster } from '../launcher/cluster';

const run = promisify(execFile);
/** Exact versions, so that the tests are the same everywhere. */
const PACKAGES = ['@durable-streams/server-conformance-tests@0.3.6', 'vitest@4.1.12'];
const INSTALL = ['install', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];

/** The tests take about 60 s each time. They mostly wait, so the three runs overlap. */
const DEADLINE_MS = 900_000;

interface Report {
  readonly numPassedTests: number;
  readonly testResults: readonly {
    readonly assertionResults: readonly { readonly status: string; readonly fullName: string }[];
  }[];
}

/**
 * Goal: clients of the Durable Streams protocol work with every node. Method: the protocol's own tests, against a single
 * node, a follower, and a node without a replica.
 */
describe('the tests of the Durable Streams protocol pass', () => {
  const scratch = new Scratch();
  let project: string;
  beforeAll(async () => {
    project = await scratch.folder();
    await cp(path.join(__dirname, '../fixtures/streams-conformance'), project, { recursive: true });
    await run('npm', [...INSTALL, ...PACKAGES], { cwd: project });
  });
  afterAll(() => scratch.clear());

  async function check(url: string): Promise<void> {
    const vitest = path.join(project, 'node_modules/vitest/vitest.mjs');
    const env = { ...process.env, STREAMS_URL: url };
    const options = { cwd: project, env, maxBuffer: 67_108_864 };
    // The exit code only repeats the report.
    const { stdout } = await run(process.execPath, [vitest, 'run', '--reporter=json'], options).catch(
      (error: unknown) => error as { readonly stdout: string },
    );
    const { numPassedTests, testResults } = JSON.parse(stdout) as Report;
    const failed = testResults.flatMap(({ assertionResults }) =>
      assertionResults.filter(({ status }) => status === 'failed').map(({ fullName }) => fullName),
    );
    expect(failed).toEqual([]);
    expect(numPassedTests).toBeGreaterThan(300);
  }

  test.concurrent(
    'against a single node',
    async () => {
      const { url } = await scratch.start({ dataDir: await scratch.folder() });
      await check(url);
    },
    DEADLINE_MS,
  );

  test.concurrent(
    'against a follower',
    async () => {
      await Cluster.with({ nodes: 3 }, async (cluster) => {
        const [follower] = await cluster.followers();
        await check(follower?.url ?? '');
      });
    },
    DEADLINE_MS,
  );

  test.concurrent(
    'against a node without a replica',
    async () => {
      await Cluster.with({ nodes: 3 }, async (cluster) => {
        const far = await cluster.addJoiningNode('node-4');
        await far.start();
        await check(far.url);
      });
    },
    DEADLINE_MS,
  );
});
