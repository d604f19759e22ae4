// Jest compiles every module again for each test file. This replaces the function that it uses for that, so that a process
// compiles a module once. Each test file still evaluates the module in its own context, and shares no state.
const vm = require('node:vm');

/** A context makes every use of a global slow, so these become constants. Fake timers replace none of them. */
const CONSTANTS =
  `Array ArrayBuffer BigInt Boolean Buffer DataView Error Float32Array Float64Array Infinity Int32Array JSON
  Map Math NaN Number Object Promise Reflect RegExp Set String Symbol Uint8Array Uint16Array Uint32Array WeakMap`.split(
    /\s+/,
  );

const { compileFunction } = vm;
/** @type {Map<string, { head: string, source: string, script: vm.Script }>} */
const compiled = new Map();

vm.compileFunction = (source, parameters = [], options = {}) => {
  const { filename, parsingContext } = options;
  if (filename === undefined || parsingContext === undefined)
    return compileFunction(source, parameters, options);
  const head = `{ const { ${CONSTANTS.join()} } = globalThis; (function (${parameters.join()}) {`;
  let known = compiled.get(filename);
  if (known?.head !== head || known.source !== source) {
    known = { head, source, script: new vm.Script(`${head}\n${source}\n}) }`, { filename, lineOffset: -1 }) };
    compiled.set(filename, known);
  }
  return known.script.runInContext(parsingContext);
};
