// esbuild evaluates a module that is loaded with `require` on demand: its constants and classes become assignable
// variables, and its exports become getters. V8 can then neither fold nor inline them. So the libraries on the path of
// every request are joined first, into one module with plain constants and exports.
import { build } from 'esbuild';
import { ROOT } from './root.mjs';

/** They need no package, and load in a few milliseconds. */
const LIBRARIES = ['contracts', 'codec', 'state-machine', 'raft', 'watch', 'replication', 'wal', 'transport'];
const NAMESPACE = 'core';

/** @returns {Promise<import('esbuild').Plugin>} */
export async function flatCore() {
  const imports = LIBRARIES.map((name, at) => `import * as library${at} from '#${name}';`);
  const members = LIBRARIES.map((name, at) => `'#${name}': { __esModule: true, ...library${at} }`);
  const { outputFiles } = await build({
    absWorkingDir: ROOT,
    stdin: { contents: `${imports.join('\n')}\nexport const libraries = { ${members} };`, resolveDir: ROOT },
    bundle: true,
    platform: 'node',
    target: 'node20',
    format: 'cjs',
    write: false,
  });
  return {
    name: 'flat-core',
    setup: ({ onResolve, onLoad }) => {
      const filter = new RegExp(`^#(${[NAMESPACE, ...LIBRARIES].join('|')})$`);
      onResolve({ filter }, ({ path }) => ({ path, namespace: NAMESPACE }));
      onLoad({ filter, namespace: NAMESPACE }, ({ path }) => ({
        contents:
          path === `#${NAMESPACE}`
            ? // The mark keeps the comments that name the source files.
              outputFiles[0].text.replace(/^\/\/ (?=libs\/)/gm, '//! ')
            : `module.exports = require('#${NAMESPACE}').libraries['${path}'];`,
      }));
    },
  };
}
