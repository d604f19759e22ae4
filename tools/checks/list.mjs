// @ts-check
import { readFileSync } from 'node:fs';
import { NODE_FLAGS } from '../runner/step.mjs';

/** @import { ProgramName } from './programs.mjs' */
/**
 * @typedef {object} Check
 * @property {string} name
 * @property {string} [alias] Another name that selects it.
 * @property {keyof typeof SETS} set The smallest set that contains it.
 * @property {number} seconds Its usual duration on two cores, while other checks run.
 * @property {string} command Runs in Bash, in the project's root. Exit code 77 means skipped.
 * @property {boolean} [isSuite] The command writes JUnit reports into the folder $TEST_REPORTS.
 * @property {ProgramName[]} [needs] The check fails without these programs.
 * @property {ProgramName[]} [uses] Some tests are skipped without these, because `npm test` needs only Node.
 */

/** The sets, each with the sets that it contains. */
export const SETS = {
  test: ['test'],
  static: ['static'],
  gate: ['test', 'static', 'gate'],
  all: ['test', 'static', 'gate', 'all'],
  full: ['test', 'static', 'gate', 'all', 'full'],
};

const BIN = `node ${NODE_FLAGS.join(' ')} node_modules/.bin`;
const CACHE = 'node_modules/.cache';
// ESLint's cache misses a finding that a type in another file causes.
const LINT_CACHE = process.env['CI'] ? '' : `--cache --cache-location ${CACHE}/eslint`;
const PYTHON_SDK = 'sdks/python/client/check.sh';
const JUNIT = '--junitxml="$TEST_REPORTS/pytest.xml"';
const SIMULATOR = 'node dist/libs/testkit/src/simulator/run.js';
const SMALL_MONTH = 'node dist/bench/run.js storage --divisor 40 --seconds 3';
/** Only the checks named `seeds` use it. */
const SEED = Number(process.env['FIRST_SEED'] || 21);

/**
 * Runs the test files whose path matches a regular expression.
 * @type {(files: string, variables?: string) => Pick<Check, 'command' | 'isSuite'>}
 */
export function jest(files, variables = '') {
  const config = files.endsWith('.spec.ts') ? 'jest.config.cjs' : 'jest.e2e.config.cjs';
  const options = `--ci --config=${config} --maxWorkers="$TEST_WORKERS" --shard="\${TEST_SHARD:-1/1}"`;
  // Jest tries the pattern on the absolute path, too.
  return { command: `${variables} ${BIN}/jest ${options} '^(?!/)${files}$'`, isSuite: true };
}

/** @type {string[]} */
const taken = [];

/**
 * Like `jest`, without the files of earlier calls. The last patterns match all files, so each belongs to exactly one check.
 * @type {typeof jest}
 */
function tests(files, variables = '') {
  const others = taken.map((earlier) => `(?!${earlier}$)`).join('');
  taken.push(files);
  return jest(others + files, variables);
}

/** @type {(name: string, project: string) => string} */
const types = (name, project) =>
  `${BIN}/tsc -p ${project} --incremental --tsBuildInfoFile ${CACHE}/${name}.tsbuildinfo`;
// dependency-cruiser's cache misses changes of the rules.
/** @type {(rules: string, folders: string) => string} */
const cruise = (rules, folders) => `${BIN}/depcruise --config=tools/lint/${rules}.cjs ${folders}`;

/** @type {{ name: string, onlyManual?: boolean }[]} */
const RELEASES = JSON.parse(readFileSync(new URL('releases.json', import.meta.url), 'utf8'));
const MANUALS = tests('e2e/compatibility/manuals.e2e.ts');
const PUBLIC_TESTS = tests('e2e/compatibility/public-tests.e2e.ts');

/**
 * The parts of a release that run with today's server and SDKs.
 * @type {Omit<Check, 'set'>[]}
 */
// prettier-ignore
const RELEASE_PARTS = [
  { name: 'manual', seconds: 200, ...MANUALS, needs: ['curl', 'git', 'nats-server', 'openssl', 'python'] },
  { name: 'e2e', seconds: 1400, ...PUBLIC_TESTS, needs: ['chromium', 'git', 'nats-server', 'openssl', 'python'] },
  { name: 'python', seconds: 1300, ...PUBLIC_TESTS, needs: ['git', 'nginx', 'openssl', 'postgres', 'python'] },
  { name: 'typescript', seconds: 700, ...PUBLIC_TESTS, needs: ['git', 'postgres'] },
];

/** @type {(release: (typeof RELEASES)[number]) => Check[]} */
const checksOf = ({ name, onlyManual }) =>
  RELEASE_PARTS.filter((part) => part.name === 'manual' || !onlyManual).map((part) => ({
    ...part,
    name: `released/${name}/${part.name}`,
    alias: `released/${name}`,
    set: 'all',
    command: `RELEASE=${name} RELEASE_PART=${part.name} ${part.command}`,
  }));

/** @type {Check[]} */
// prettier-ignore
export const CHECKS = [
  { name: 'format', set: 'static', seconds: 250, command: `${BIN}/prettier --check --cache .` },
  { name: 'lint', set: 'static', seconds: 600, command: `${BIN}/eslint . --max-warnings=0 ${LINT_CACHE}` },
  { name: 'types/source', set: 'static', seconds: 80, command: types('source', 'tsconfig.source.json') },
  { name: 'types/console', set: 'static', seconds: 30, command: types('console', 'apps/console') },
  { name: 'imports', set: 'static', seconds: 30, command: cruise('imports', 'apps libs sdks/typescript/client bench e2e tools') },
  { name: 'folders', set: 'static', seconds: 10, command: cruise('folders', 'apps/server libs/replication libs/state-machine') },
  { name: 'unused', set: 'static', seconds: 20, command: `${BIN}/knip --cache` },
  { name: 'reference', set: 'static', seconds: 10, command: `${BIN}/typedoc --options sdks/typescript/client/typedoc.json --emit none` },
  { name: 'shell', set: 'gate', seconds: 5, command: 'tools/lint/scripts.sh shell', needs: ['git', 'shellcheck'] },
  { name: 'workflows', set: 'gate', seconds: 5, command: 'go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12', needs: ['go', 'shellcheck'] },
  { name: 'audit', set: 'gate', seconds: 5, command: 'node tools/packages/audit.mjs' },
  { name: 'helm', set: 'gate', seconds: 300, command: 'bash deploy/test/helm.sh', needs: ['go', 'promtool', 'python'] },
  { name: 'python/lint', set: 'gate', seconds: 5, command: 'tools/lint/scripts.sh python', needs: ['git', 'python'] },
  { name: 'python/types', set: 'gate', seconds: 30, command: `${PYTHON_SDK} types`, needs: ['python'] },
  { name: 'python/tests', set: 'gate', seconds: 350, command: `${PYTHON_SDK} package ${JUNIT}`, isSuite: true, needs: ['nginx', 'openssl', 'python'] },
  { name: 'sim', set: 'gate', seconds: 50, command: `${SIMULATOR} --distant --seeds 2` },
  { name: 'tenants', set: 'gate', seconds: 30, command: `${SIMULATOR} --tenants --seeds 2 --steps 15000` },
  { name: 'triggers', set: 'gate', seconds: 30, command: `${SIMULATOR} --triggers --seeds 2 --steps 10000` },
  { name: 'full-disks', set: 'gate', seconds: 30, command: `${SIMULATOR} --full-disks --seeds 3` },

  // Repetitions under other conditions.
  { name: 'storage/one', set: 'all', seconds: 200, command: `${SMALL_MONTH} --rows one` },
  { name: 'storage/three', set: 'all', seconds: 200, command: `${SMALL_MONTH} --rows three` },
  { name: 'containers', set: 'full', seconds: 370, command: 'timeout --kill-after=2m 20m bash deploy/test/compose.sh', needs: ['curl', 'git', 'openssl'] },
  { name: 'langgraph/matrix', set: 'full', seconds: 600, command: `${jest('tools/adapters/(python|typescript).e2e.ts', 'FULL_MATRIX=1').command} -t 'langgraph tests'`, isSuite: true, needs: ['postgres', 'python'] },
  { name: 'langgraph/page', set: 'all', seconds: 60, ...tests('tools/adapters/langgraph-page.e2e.ts'), needs: ['chromium', 'python'] },
  { name: 'langgraph/server', set: 'all', seconds: 120, ...tests('tools/adapters/langgraph-server.e2e.ts'), needs: ['chromium', 'python'] },
  { name: 'served-agents', set: 'full', seconds: 1100, isSuite: true, command: `${jest('tools/adapters/(python|typescript).e2e.ts', 'ALL_STEPS=1').command} -t '/(?!langgraph)[^ ]+ tests'`, needs: ['postgres', 'python'] },
  { name: 'installation/getting-started', set: 'all', seconds: 100, ...tests('tools/adapters/getting-started.e2e.ts'), needs: ['chromium', 'python'] },
  { name: 'installation/npm', set: 'all', seconds: 800, ...tests('tools/adapters/npm-installation.e2e.ts'), needs: ['chromium', 'git'] },
  { name: 'installation/next', set: 'all', seconds: 300, ...tests('tools/adapters/ai-sdk.e2e.ts'), needs: ['chromium', 'git'] },
  { name: 'installation/pip', set: 'all', seconds: 800, ...tests('tools/adapters/pip-installation.e2e.ts'), needs: ['chromium', 'git', 'python'] },
  { name: 'installation/packages', set: 'all', seconds: 330, ...tests('e2e/(release/(add|installed|nest-build)|sdk/client-package).e2e.ts'), needs: ['python'] },
  { name: 'runtimes/arm64', set: 'all', seconds: 190, ...tests('e2e/release/arm64.e2e.ts'), needs: ['qemu'] },
  { name: 'runtimes/javascript', set: 'all', seconds: 50, ...tests('e2e/sdk/client-runtimes.e2e.ts'), needs: ['chromium'] },
  { name: 'runtimes/python', set: 'all', seconds: 130, command: `${PYTHON_SDK} on 3.10 ${JUNIT}`, isSuite: true, needs: ['nginx', 'openssl', 'python'] },
  { name: 'planted-bugs', set: 'all', seconds: 180, ...tests('e2e/slow/planted-bugs.e2e.ts') },
  { name: 'planted-bugs/backup', set: 'all', seconds: 240, ...tests('e2e/slow/planted-backup-bugs.e2e.ts') },
  { name: 'seeds/sim', set: 'all', seconds: 910, command: `${SIMULATOR} --seed ${SEED} --seeds 200` },
  { name: 'seeds/distant', set: 'all', seconds: 80, command: `${SIMULATOR} --seed ${SEED} --seeds 10 --distant` },
  { name: 'seeds/tenants', set: 'all', seconds: 150, command: `${SIMULATOR} --seed ${SEED} --seeds 10 --tenants` },
  { name: 'seeds/triggers', set: 'all', seconds: 150, command: `${SIMULATOR} --seed ${SEED} --seeds 20 --triggers` },
  { name: 'seeds/full-disks', set: 'all', seconds: 200, command: `${SIMULATOR} --seed ${SEED} --seeds 48 --full-disks` },
  { name: 'seeds/chaos', set: 'all', seconds: 130, ...jest('e2e/slow/cluster-chaos.e2e.ts', `SEED=${SEED} CHAOS_ROUNDS=3`) },
  { name: 'seeds/handlers', set: 'all', seconds: 200, ...jest('e2e/sdk/sdk-handlers.e2e.ts', `HANDLERS_SEED=${SEED} HANDLERS=48`), needs: ['python'] },
  { name: 'seeds/runs', set: 'all', seconds: 450, ...jest('e2e/slow/runs.e2e.ts', `RUNS_SEED=${SEED}`), needs: ['python'] },
  { name: 'seeds/errors', set: 'all', seconds: 120, ...jest('e2e/sdk/sdk-handler-errors.e2e.ts', `HANDLERS_SEED=${SEED} HANDLERS=48`), needs: ['python'] },
  { name: 'seeds/replays', set: 'all', seconds: 40, ...jest('e2e/sdk/sdk-replay-machines.e2e.ts', `REPLAYS_SEED=${SEED} REPLAYS=2000`), needs: ['python'] },
  { name: 'seeds/damage', set: 'all', seconds: 240, ...jest('e2e/slow/disk-damage.e2e.ts', `DAMAGE_SEEDS=1,3-7,13,37,${SEED}-${SEED + 14}`) },
  { name: 'seeds/restores', set: 'all', seconds: 40, ...jest('e2e/restore/restore-points.e2e.ts', `RESTORE_SEEDS=2,${SEED}`) },
  { name: 'seeds/backups', set: 'all', seconds: 500, ...jest('e2e/restore/backup-mistreated.e2e.ts', `BACKUP_SEEDS=${SEED},${SEED + 1},${SEED + 2},${SEED + 3}`), needs: ['go'] },
  { name: 'seeds/properties', set: 'all', seconds: 280, ...jest('(libs/(codec|snapshots|state-machine)/.*|.*/rocks-state-machine|.*-differential|.*.fuzz|.*.property).spec.ts', `SEED=${SEED} PROPERTY_SEED=${SEED} WATCH_SEED=${SEED} WATCH_RUNS=300 AGENTSTATE_FUZZ_SEED=${SEED}`) },
  { name: 'faults/restores', set: 'all', seconds: 330, ...tests('e2e/slow/restore-(crash|watch).e2e.ts') },
  { name: 'faults/cluster', set: 'all', seconds: 330, ...tests('e2e/slow/cluster-(disks|leader|quorum|stalls).e2e.ts') },
  { name: 'faults/clients', set: 'all', seconds: 330, ...tests('e2e/slow/(stream-clients|watch-faults|work).e2e.ts'), needs: ['nats-server', 'python'] },
  { name: 'faults/workers', set: 'all', seconds: 240, ...tests('e2e/slow/many-workers.e2e.ts') },
  { name: 'simulations/long', set: 'all', seconds: 200, ...tests('libs/testkit/src/simulator/(regional-simulation|distant-watches|home-regions|lease-reads).spec.ts') },
  { name: 'simulations/many', set: 'all', seconds: 700, ...tests('(libs/testkit/src/simulator/(making-room|pattern-.*|reopening|snapshot-crash)|.*/budget.property).spec.ts') },
  { name: 'simulations/coverage', set: 'all', seconds: 120, ...jest('libs/testkit/src/simulator/simulation.spec.ts', 'SEEDS=10') },
  { name: 'upgrade', set: 'all', seconds: 160, ...tests('e2e/release/rolling-upgrade.e2e.ts'), needs: ['git', 'python'] },
  { name: 'docs', set: 'all', seconds: 370, ...tests('tools/docs/.*.e2e.ts'), needs: ['curl', 'nats-server', 'openssl', 'python'] },
  ...RELEASES.flatMap(checksOf),

  // Slow variations of features that the gate tests, too.
  { name: 'more/cluster', alias: 'e2e', set: 'all', seconds: 400, ...tests('e2e/(cluster/(cluster-(membership|rolling)|.*-versions)|regions/(regions-.*|nats-regions)|node/shards).e2e.ts'), needs: ['nats-server', 'openssl'] },
  { name: 'more/objects', alias: 'e2e', set: 'all', seconds: 440, ...tests('e2e/objects/(export-import|field-indexes|forks|many-objects|streams-conformance).e2e.ts') },
  { name: 'more/restore', alias: 'e2e', set: 'all', seconds: 500, ...tests('e2e/restore/(backup-(choices|faults)|dump|kubernetes-restore|restore-(bad-input|crash|positions|survivor)).e2e.ts') },
  { name: 'more/losses', alias: 'e2e', set: 'all', seconds: 800, ...tests('e2e/restore/(backup-(histories|mistreated)|checkpoints|reopen|restore-removals).e2e.ts'), needs: ['go'] },
  { name: 'more/node', alias: 'e2e', set: 'all', seconds: 300, ...tests('e2e/(node/(background-jobs|nest-enhancers|running-out|wrong-clock)|examples/tenants).e2e.ts'), needs: ['openssl', 'python'] },
  { name: 'more/watch', alias: 'e2e', set: 'all', seconds: 140, ...tests('e2e/watch/(feed|live-queries|nats-credentials|watch-far).e2e.ts'), needs: ['nats-server', 'openssl'] },
  { name: 'more/clients', alias: 'e2e', set: 'all', seconds: 340, ...tests('e2e/(console/console-.*|examples/support-chat|mcp/mcp-(conformance|embeddings)|auth/oidc).e2e.ts'), needs: ['chromium', 'openssl'] },

  // Tests of whole processes.
  { name: 'smoke', set: 'test', seconds: 50, ...tests('e2e/(node/single-node|cluster/cluster-commands).e2e.ts'), uses: ['nats-server'] },
  { name: 'adapters/python', alias: 'adapter-lint', set: 'gate', seconds: 1100, ...tests('tools/adapters/python.e2e.ts', 'WITHOUT_VARIATIONS=1'), needs: ['postgres', 'python'] },
  { name: 'adapters/typescript', alias: 'adapter-lint', set: 'gate', seconds: 1100, ...tests('tools/adapters/typescript.e2e.ts', 'WITHOUT_VARIATIONS=1'), needs: ['postgres'] },
  { name: 'backup', set: 'gate', seconds: 90, ...tests('e2e/restore/backup.e2e.ts'), needs: ['go'] },
  { name: 'faults/short', set: 'gate', seconds: 550, ...tests('e2e/slow/.*.e2e.ts'), needs: ['python'] },
  { name: 'e2e/cluster', set: 'gate', seconds: 400, ...tests('e2e/(cluster|regions|watch)/.*.e2e.ts'), needs: ['nats-server'] },
  { name: 'e2e/objects', set: 'gate', seconds: 550, ...tests('e2e/(objects|restore)/.*.e2e.ts') },
  { name: 'e2e/release', set: 'gate', seconds: 450, ...tests('e2e/release/.*.e2e.ts'), needs: ['openssl'] },
  { name: 'e2e/sdk', set: 'gate', seconds: 1000, ...tests('e2e/sdk/.*.e2e.ts'), needs: ['python'] },
  { name: 'e2e/other', set: 'gate', seconds: 650, ...tests('.*.e2e.ts'), needs: ['chromium', 'nginx', 'openssl'] },

  // Tests in one process. The slow ones take about ten seconds or more.
  { name: 'simulations/short', set: 'gate', seconds: 550, ...tests('(libs/testkit/src/simulator/.*|.*.fuzz|.*.property).spec.ts') },
  { name: 'slow-unit', set: 'gate', seconds: 220, ...tests('(apps/server/test/(hardening|stream-text|data-folder|tls|starting)|.*/remote-history|libs/wal/src/damage).spec.ts'), needs: ['openssl'] },
  { name: 'unit', set: 'test', seconds: 1400, ...tests('.*.spec.ts'), uses: ['openssl', 'zsh'] },
];
