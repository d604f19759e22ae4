// Rules of dependency-cruiser for folders. They are separate from ./imports.cjs, because the imports
// of tests must not count here.
const { options } = require('./imports.cjs');

module.exports = {
  forbidden: [
    { name: 'no-circle-of-folders', severity: 'error', scope: 'folder', from: {}, to: { circular: true } },
  ],
  options: {
    ...options,
    includeOnly: '^(libs/replication|libs/state-machine|apps/server)/src/',
    exclude: { path: '\\.spec\\.ts$|/testing/' },
  },
};
