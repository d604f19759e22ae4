/**
 * Unit and property tests, which are next to the code. Tests of whole processes are in e2e/ and use the compiled
 * program.
 */
module.exports = {
  rootDir: __dirname,
  roots: ['<rootDir>/apps', '<rootDir>/libs', '<rootDir>/sdks/typescript/client', '<rootDir>/tools'],
  testEnvironment: '<rootDir>/tools/jest/environment.cjs',
  setupFilesAfterEnv: ['<rootDir>/tools/jest/clean-up.ts'],
  // By default Jest leaves one core idle, which halves the speed on a machine with two.
  maxWorkers: '100%',
  // The modules of finished test files stay in memory, and make garbage collection slow. This restarts the worker.
  workerIdleMemoryLimit: '1GB',
  // Only ends hanging tests. Machines in CI can be several times slower than usual.
  testTimeout: 60_000,
  testMatch: ['**/*.spec.ts'],
  // tools/checks counts the tests in this report.
  reporters: process.env.TEST_REPORTS && [
    'default',
    [
      'jest-junit',
      {
        outputDirectory: process.env.TEST_REPORTS,
        classNameTemplate: '{filepath}',
        reportTestSuiteErrors: 'true',
      },
    ],
  ],
  moduleNameMapper: {
    '^@harperfast/rocksdb-js$': '<rootDir>/tools/jest/rocksdb.cjs',
    '^#client$': '<rootDir>/sdks/typescript/client/src/index.ts',
    // Jest can't compile the files of a worker thread.
    '^#write-worker$': '<rootDir>/dist/libs/storage/src/write-worker.js',
    '^#search-worker$': '<rootDir>/dist/libs/search/src/search-worker.js',
    '^#(.*)$': '<rootDir>/libs/$1/src/index.ts',
    // The client is an ECMAScript module, so its imports use the names of the compiled files.
    '^(\\.{1,2}/.*)\\.js$': ['$1.ts', '$1.js'],
  },
  // These packages are only available as ESM. Node can require them, Jest can't.
  transformIgnorePatterns: ['/node_modules/(?!content-disposition/|watr/)'],
  transform: {
    '^.+\\.[tj]s$': [
      '@swc/jest',
      {
        jsc: {
          target: 'es2023',
          parser: { syntax: 'typescript', decorators: true },
          transform: { legacyDecorator: true, decoratorMetadata: true, useDefineForClassFields: false },
        },
        module: { type: 'commonjs' },
      },
    ],
  },
};
