// Rules of dependency-cruiser for the imports of files; ARCHITECTURE.md explains them. Imports of types count too, so
// that a reader can start at the bottom.
const { readdirSync } = require('node:fs');

const L0 = ['contracts', 'codec'];
const L1 = ['raft', 'state-machine'];
const L2 = ['replication', 'watch'];
const L3 = ['wal', 'storage', 'snapshots', 'backup', 'transport', 'nats', 'search'];

/** The libraries that each library may import. A library that is missing here may import none. */
const LAYERS = {
  codec: ['contracts'],
  ...Object.fromEntries(L1.map((lib) => [lib, L0])),
  watch: [...L0, 'state-machine'],
  replication: [...L0, ...L1, 'watch', 'volume'],
  ...Object.fromEntries(L3.map((lib) => [lib, [...L0, ...L1, ...L2, 'volume']])),
  testkit: [...L0, ...L1, ...L2, ...L3],
  tokens: ['contracts'],
  // A client of the HTTP API, also inside the server.
  mcp: ['contracts', 'client'],
};

/** The folders of libs/replication/src, from the bottom up. */
const TIERS = [
  'protocol',
  'disk',
  'admission',
  'group',
  'jobs',
  'peers',
  'cluster',
  'features',
  'restore',
  'node',
];

/** Tests, and the folders with code that only tests and benchmarks use. */
const TESTS = '\\.(spec|e2e)\\.ts$|^(apps|libs|sdks)/[^/]+/(.*/|)(testing|test|bench)/';
const PACKAGES = 'node_modules/';

const anyOf = (names) => `(${names.join('|')})`;
const folderOf = (lib) => (lib === 'client' ? 'sdks/typescript/client' : `libs/${lib}`);
const indexOf = (lib) => `^${folderOf(lib)}/src/index\\.ts$`;
const forbid = (name, from, to) => ({ name, severity: 'error', from, to });
/** Everything in the project except these paths. */
const except = (...paths) => ({ pathNot: [PACKAGES, ...paths], dependencyTypesNot: ['core'] });

const layers = [...readdirSync('libs'), 'client'].map((lib) =>
  forbid(
    'lower-layers-only',
    { path: `^${folderOf(lib)}/` },
    except(`^${folderOf(lib)}/`, ...[...(LAYERS[lib] ?? []), 'testkit'].map(indexOf)),
  ),
);

const tiers = TIERS.slice(0, -1).map((tier, at) =>
  forbid(
    'lower-tiers-only',
    { path: `^libs/replication/src/${tier}/`, pathNot: TESTS },
    { path: `^libs/replication/src/${anyOf(TIERS.slice(at + 1))}/` },
  ),
);

const core = { path: `^libs/${anyOf([...L0, ...L1])}/`, pathNot: TESTS };
const libraries = [
  forbid('core-is-pure', core, { path: PACKAGES }),
  forbid('core-is-pure', core, { dependencyTypes: ['core'] }),
  forbid(
    'nest-stays-in-apps',
    { path: '^(libs|sdks)/', pathNot: TESTS },
    { path: `${PACKAGES}(@nestjs|@fastify|fastify|reflect-metadata|rxjs|class-validator)/` },
  ),
  forbid(
    'testkit-is-for-tests',
    { path: '^(apps|libs|sdks)/', pathNot: [TESTS, '^libs/testkit/'] },
    { path: '^libs/testkit/' },
  ),
];

const programs = [
  forbid(
    'programs-import-libraries-only',
    { path: '^apps/([^/]+)/src/' },
    // `agentstate serve` runs the server.
    except(
      '^apps/$1/',
      indexOf('[^/]+'),
      indexOf('client'),
      '^sdks/typescript/client/src/session-log/index\\.ts$',
      // The console shows parts of stored runs that the SDK doesn't return, such as a request to stop.
      '^sdks/typescript/client/src/runs/format\\.ts$',
      '^apps/server/src/run\\.ts$',
      // `agentstate --version` prints the version that a node reports, without loading the server.
      '^apps/server/src/config/version\\.ts$',
      // `agentstate workers` removes the secrets of a node from the environment of its processes.
      '^apps/server/src/config/variables\\.ts$',
      // The console derives ids from digests, and browsers offer SHA-256 only on HTTPS.
      '^sdks/typescript/client/src/streams/digest\\.ts$',
      '^package\\.json$',
    ),
  ),
  forbid('console-is-a-client', { path: '^apps/console/' }, { path: '^(libs|apps/server)/' }),
  forbid('server-is-no-client', { path: '^apps/server/' }, { path: indexOf('client') }),
  forbid(
    'api-is-on-top',
    { path: '^apps/server/src/(?!api/)[^/]+/', pathNot: TESTS },
    { path: '^apps/server/src/api/' },
  ),
  forbid(
    'shared-code-is-in-tools',
    { path: '^(bench|e2e|tools)/' },
    { path: '^(bench|e2e)/', pathNot: '^$1/' },
  ),
];

module.exports = {
  forbidden: [
    forbid('no-circle-of-files', {}, { circular: true }),
    ...layers,
    ...tiers,
    ...libraries,
    ...programs,
  ],
  options: {
    doNotFollow: { path: PACKAGES },
    exclude: { path: '^(?!node_modules/).*(^|/)(dist|fixtures|\\.venv)/' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    skipAnalysisNotInRules: true,
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'require', 'node', 'default', 'types'],
    },
  },
};
