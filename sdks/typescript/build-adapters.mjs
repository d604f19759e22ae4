// Builds the named adapters, or all of them, for `import` and for `require`. Each file is compiled alone, so the build
// needs no framework; in return, exports need explicit types. The tests in tools/adapters check the types.
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import ts from 'typescript';

const HERE = import.meta.dirname;
const FORMATS = [
  { folder: 'esm', type: 'module', module: ts.ModuleKind.ESNext },
  { folder: 'cjs', type: 'commonjs', module: ts.ModuleKind.CommonJS },
];

const { positionals } = parseArgs({ allowPositionals: true });
const isAdapter = (name) => name !== 'client' && existsSync(path.join(HERE, name, 'package.json'));
for (const name of positionals.length > 0 ? positionals : readdirSync(HERE).filter(isAdapter)) build(name);

function build(name) {
  const [src, dist] = ['src', 'dist'].map((folder) => path.join(HERE, name, folder));
  // Marks a complete build, as in client/build.mjs: without this file, `npm pack` fails instead of packing nothing.
  const mark = path.join(dist, '.npmignore');
  rmSync(dist, { recursive: true, force: true });
  const files = readdirSync(src, { recursive: true }).filter((file) => file.endsWith('.ts'));
  for (const { folder, type, module } of FORMATS) {
    for (const file of files) {
      const source = path.join(src, file);
      const target = path.join(dist, folder, file.replace(/\.ts$/, ''));
      mkdirSync(path.dirname(target), { recursive: true });
      writeFileSync(`${target}.js`, compile(ts.transpileModule, source, module));
      writeFileSync(`${target}.d.ts`, compile(ts.transpileDeclaration, source, module));
    }
    writeFileSync(path.join(dist, folder, 'package.json'), `${JSON.stringify({ type })}\n`);
  }
  copyFileSync(path.join(HERE, '../../LICENSE'), path.join(dist, 'LICENSE'));
  writeFileSync(mark, '');
}

function compile(transpile, fileName, module) {
  const compilerOptions = { module, target: ts.ScriptTarget.ES2022, strict: true };
  const options = { fileName, compilerOptions, reportDiagnostics: true };
  const { outputText, diagnostics } = transpile(readFileSync(fileName, 'utf8'), options);
  if (diagnostics.length === 0) return outputText;
  console.error(ts.formatDiagnostics(diagnostics, ts.createCompilerHost(compilerOptions)));
  process.exit(1);
}
