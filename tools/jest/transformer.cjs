const swc = require('@swc/jest');

/**
 * SWC, with cache keys that don't depend on Jest's configuration. The steps of `npm run test:all` select their files with
 * different options, and would each compile the same sources again.
 */
exports.createTransformer = (swcOptions) => {
  const transformer = swc.createTransformer(swcOptions);
  return {
    ...transformer,
    getCacheKey: (source, file, options) =>
      transformer.getCacheKey(source, file, { ...options, configString: '' }),
  };
};
