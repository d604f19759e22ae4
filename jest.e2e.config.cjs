/** Tests of whole processes, with the compiled program. They mostly wait, so two files run at the same time. */
module.exports = {
  ...require('./jest.config.cjs'),
  roots: ['<rootDir>/e2e', '<rootDir>/tools/docs', '<rootDir>/tools/adapters'],
  testMatch: ['**/*.e2e.ts'],
  maxWorkers: 2,
  testTimeout: 300_000,
};
