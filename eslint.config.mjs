// Type-aware rules for bugs that the compiler accepts, above all unhandled promises, and limits of the code style.
import { readFileSync } from 'node:fs';
import js from '@eslint/js';
import globals from 'globals';
import tseslint from 'typescript-eslint';

/** Scripts that are older than their check. */
const UNLINTED = readFileSync(new URL('tools/lint/unlinted.txt', import.meta.url), 'utf8')
  .trim()
  .split('\n');

/** Code that only tests and benchmarks use. */
const TESTS = ['**/*.{spec,e2e}.ts', '**/{test,testing,bench}/**/*.ts'];
/** Globals that depend on time, randomness, asynchrony, the machine or Node's own types. */
const IMPURE =
  'Buffer process setTimeout setInterval setImmediate clearTimeout clearInterval queueMicrotask performance ' +
  'crypto fetch console globalThis global Promise Worker Atomics SharedArrayBuffer WeakRef FinalizationRegistry';
const IMPURE_TYPES = `TSTypeReference[typeName.name=/^(${IMPURE.replaceAll(' ', '|')})$/]`;

/** The parts of the server that may read the wall clock. None of them deletes data by it. */
const WALL_CLOCK_READERS = [
  // The source of the trusted time.
  'libs/transport/src/transport.ts',
  'libs/replication/src/cluster/trusted-clock.ts',
  // The validity of tokens, keys and certificates.
  'apps/server/src/{auth/*,http/tls,api/mcp/mcp.controller,api/watch/watch.service}.ts',
  'libs/{tokens/src/oidc/issuer-keys,watch/src/hub}.ts',
  // Cache keys, names of folders, traces and metrics.
  'apps/server/src/{api/streams/stream-responses,storage/quarantine}.ts',
  '{apps/server/src,libs}/telemetry/**',
];
const WALL_CLOCK = [
  'MemberExpression[object.name="Date"][property.name="now"]',
  'NewExpression[callee.name="Date"][arguments.length=0]',
  'CallExpression[callee.name="Date"]',
  'CallExpression[callee.property.name="wallMs"]',
  'MemberExpression[property.name="timeOrigin"]',
].map((selector) => ({
  selector,
  message:
    'The wall clock can be wrong. Use engine.time or replica.time, or the monotonic clock for a duration.',
}));

/** The code whose background work must be a job; see libs/replication/src/jobs/jobs.ts. */
const FEATURES = [
  'libs/replication/src/features/**/*.ts',
  'libs/storage/src/{deletion-compaction.ts,values/*.ts}',
  'apps/server/src/backup/*.ts',
];
/** The files of features that may have timers, or start work without awaiting it. None of them repeats work on its own. */
const OUTSIDE_OF_JOBS = [
  // They serve waiting clients, watches or peers, and end with them.
  'changes/{bus-feed,changes-service,remote-tailer,scan-service}',
  'claims/{claim-desk,run-desk}',
  'pools/{due-work,offer-board,run-news}',
  'quotas/quota-gate',
  'streams/combined-streams',
  // One request polls until its deadline.
  'namespaces/namespace-admin',
  'removals/removals',
  'reopening/reopenings',
  'rewinds/rewind-requests',
  'runs/run-census',
  'snapshots/{checkpoint-verifier,peer-parts,requested-trim}',
  'test-clock/test-clock',
  // Steps of a copy, for a request as well as for a job.
  'moves/{arrivals,row-client}',
  'reservations/{lent-room,log-copies,log-copy}',
  'snapshots/snapshot-rewriter',
  // An entry of the log starts a snapshot on all replicas.
  'snapshots/{named-snapshots,node-snapshots,part-queue,snapshot-notices,snapshot-room}',
  // A single question to a peer, whose response is cached.
  'health/peer-reports',
  'membership/join-guard',
  // The comments of these classes give their reasons.
  'erasure/replaced-states',
  'retention/expiry-alarm',
].map((files) => `libs/replication/src/features/${files}.ts`);
/** The retries of one upload, and the limits of two waits. */
const BACKUP_TIMERS = 'apps/server/src/backup/{base-upload,node-requests}.ts';
const OWN_LOOPS = [
  'CallExpression[callee.property.name="after"]',
  'Identifier[name=/^set(Timeout|Interval)$/]',
  'ExpressionStatement > UnaryExpression[operator="void"]',
].map((selector) => ({
  selector,
  message:
    'Declare background work with jobs.add, which runs it, stops it and reports its errors. Wait with pass.sleep.',
}));

export default tseslint.config(
  { ignores: ['**/{dist,.venv,node_modules}/**', ...UNLINTED] },
  // The types of adapters need their frameworks, so tools/adapters applies these rules where those are installed.
  { ignores: ['sdks/typescript/!(client)/**/*.ts'] },
  {
    files: ['**/*.{js,mjs,cjs}'],
    extends: [js.configs.recommended],
    languageOptions: { globals: globals.node },
    rules: { eqeqeq: 'error', 'prefer-const': 'error' },
  },
  {
    files: ['**/*.jsx'],
    extends: [js.configs.recommended],
    languageOptions: { globals: globals.browser, parserOptions: { ecmaFeatures: { jsx: true } } },
    rules: { eqeqeq: 'error', 'prefer-const': 'error' },
  },
  {
    files: ['**/*.{ts,tsx}'],
    extends: [tseslint.configs.recommendedTypeChecked],
    languageOptions: { parserOptions: { project: './tsconfig.json', tsconfigRootDir: import.meta.dirname } },
    rules: {
      '@typescript-eslint/no-floating-promises': 'error',
      '@typescript-eslint/no-misused-promises': 'error',
      '@typescript-eslint/switch-exhaustiveness-check': [
        'error',
        { considerDefaultExhaustiveForUnions: true },
      ],
      '@typescript-eslint/consistent-type-imports': [
        'error',
        { fixStyle: 'inline-type-imports', disallowTypeAnnotations: false },
      ],
      '@typescript-eslint/no-explicit-any': 'error',
      '@typescript-eslint/prefer-promise-reject-errors': 'error',
      eqeqeq: 'error',
      'no-console': 'error',
      'max-lines': ['error', 900],
      'max-lines-per-function': ['error', 80],
    },
  },
  {
    files: ['{apps/server,libs/!(testkit)}/src/**/*.ts'],
    ignores: [...TESTS, ...WALL_CLOCK_READERS],
    rules: { 'no-restricted-syntax': ['error', ...WALL_CLOCK] },
  },
  {
    files: FEATURES,
    ignores: [...TESTS, ...OUTSIDE_OF_JOBS, BACKUP_TIMERS],
    rules: { 'no-restricted-syntax': ['error', ...WALL_CLOCK, ...OWN_LOOPS] },
  },
  {
    // The core is a function of state and input; see ARCHITECTURE.md.
    files: ['libs/{contracts,codec,raft,state-machine}/**/*.ts'],
    ignores: TESTS,
    rules: {
      'no-restricted-globals': ['error', ...IMPURE.split(' ')],
      'no-restricted-properties': [
        'error',
        { object: 'Date', property: 'now' },
        { object: 'Math', property: 'random' },
      ],
      'no-restricted-syntax': [
        'error',
        ':function[async=true]',
        'NewExpression[callee.name="Date"][arguments.length=0]',
        IMPURE_TYPES,
      ],
    },
  },
  {
    files: [...TESTS, 'libs/testkit/src/state-*-rules.ts'],
    rules: {
      'max-lines-per-function': 'off',
      // Tests that need a program or data that some machines lack may use `test.skip('left out: <reason>')`.
      'no-restricted-syntax': [
        'error',
        'MemberExpression[object.name=/^(it|test|describe)$/][property.name=/^(only|failing|todo)$/]',
        'CallExpression[callee.object.name=/^(it|test|describe)$/][callee.property.name="skip"]' +
          ':not([arguments.0.value=/^left out: /])',
        'CallExpression[callee.name=/^(fit|xit|xtest|fdescribe|xdescribe)$/]',
      ],
    },
  },
  {
    files: ['apps/console/**/*.{ts,tsx}'],
    languageOptions: { parserOptions: { project: './apps/console/tsconfig.json' } },
  },
  {
    files: ['apps/server/**/*.ts'],
    // NestJS reads the types of constructor parameters at run time, so their imports must not be type-only.
    rules: { '@typescript-eslint/consistent-type-imports': 'off' },
  },
  {
    files: [
      '**/*.spec.ts',
      'e2e/**',
      'bench/**',
      'libs/*/bench/**',
      'sdks/**/bench/**',
      'tools/**',
      'apps/cli/**',
    ],
    rules: { 'no-console': 'off' },
  },
);
