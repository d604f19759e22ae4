// Runs the program like `require`, but with the code that V8 compiled during an earlier start. That shortens a start
// by 29%, and by 19% against Node's own compile cache (Node 24). See docs/adr/0090-one-file-to-start.md.
const { subscribe } = require('node:diagnostics_channel');
const { chmodSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } = require('node:fs');
const { createRequire, wrap } = require('node:module');
const path = require('node:path');
const vm = require('node:vm');

const folder = path.join(__dirname, '../dist/program');
const program = path.join(folder, 'agentstate.js');

if (existsSync(program)) {
  // V8 checks only its own version and the length of the source. Code from another Node can crash the process.
  const { build } = require(path.join(folder, 'package.json'));
  const compiled = path.join(folder, `${build}-${process.version}-${process.platform}-${process.arch}.cache`);
  const script = new vm.Script(wrap(readFileSync(program, 'latin1')), {
    filename: program,
    cachedData: existsSync(compiled) ? readFileSync(compiled) : undefined,
  });
  // The code is valid only for the flags with which it was compiled.
  const hasUsualFlags =
    process.execArgv.length === 2 &&
    process.execArgv[0].startsWith('--max-semi') &&
    !process.env.NODE_OPTIONS;
  if (script.cachedDataRejected !== false && hasUsualFlags)
    subscribe('agentstate:serving', () => store(script, compiled));
  const main = { exports: {} };
  script.runInThisContext()(main.exports, createRequire(program), main, program, folder);
} else {
  process.stderr.write('AgentState is not built. Run "npm run build" in the project folder first.\n');
  process.exitCode = 1;
}

/**
 * @param {vm.Script} script
 * @param {string} file
 */
function store(script, file) {
  const next = `${file}.${process.pid}.cache`;
  try {
    writeFileSync(next, script.createCachedData(), { flush: true });
    chmodSync(next, 0o644);
    renameSync(next, file);
  } catch {
    // A read-only installation starts without stored code.
    if (existsSync(next)) rmSync(next);
  }
}
