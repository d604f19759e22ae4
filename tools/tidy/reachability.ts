import ts from 'typescript';
import { importsOf, importedFile } from './imports';
import { CODE, isTest, type Project, type Rule, walk } from './project';

/**
 * Files that are started or imported from outside: programs, benchmarks, the index.ts of libraries, and
 * configuration.
 */
const ENTRY =
  /^(apps\/[^/]+\/src\/main|libs\/[^/]+\/src\/(index|search-worker|write-worker)|((libs|sdks\/typescript)\/[^/]+\/)?bench\/[^/]+|tools\/(cluster\/run|compatibility\/record)|libs\/testkit\/src\/simulator\/run)\.ts$|^tools\/(run|runner\/bundle)\.mjs$|^tools\/(packages\/audit|release\/build)\.mjs$|^bin\/|^tools\/jest\/[^/]+\.cjs$|^sdks\/typescript\/(build-adapters\.mjs|[^/]+\/src\/index\.ts|client\/(build\.mjs|src\/node\.ts))$|^sdks\/(conformance\/server\.mjs|session-log\/session-log\.ts)$|^[^/]+\.(mjs|cjs)$|^examples\/.*\.mjs$/;

/** The console's page, and the scripts that build it and take its picture. */
const CONSOLE_ENTRY = /^apps\/console\/(src\/main\.tsx|build\.mjs)$|^tools\/browser\/console-picture\.ts$/;

/** Every file is imported, directly or indirectly, by an entry point or a test. Others are dead code. */
export const reachability: Rule = (project) => {
  const files = project.matching(CODE);
  const reached = new Set<string>();
  const queue = files.filter((file) => ENTRY.test(file) || CONSOLE_ENTRY.test(file) || isTest(file));
  for (let file = queue.pop(); file !== undefined; file = queue.pop()) {
    if (reached.has(file)) continue;
    reached.add(file);
    queue.push(...referencedFiles(project, file));
  }
  return files
    .filter((file) => !reached.has(file) && !file.endsWith('.d.ts'))
    .map((file) => ({ file, line: 0, message: 'no program, library or test uses this file' }));
};

function referencedFiles(project: Project, file: string): readonly string[] {
  const named = [
    ...importsOf(project, file).map(({ specifier }) => specifier),
    ...startedFiles(project, file),
  ];
  return named.flatMap((specifier) => {
    const target = importedFile(project, file, specifier);
    return target === undefined ? [] : [target];
  });
}

/** Workers and child processes are started by the name of their compiled file, for example `'worker.js'`. */
function startedFiles(project: Project, file: string): readonly string[] {
  const found: string[] = [];
  walk(project.tree(file), (node) => {
    if (ts.isStringLiteralLike(node) && /\.m?js$/.test(node.text) && !node.text.startsWith('.')) {
      found.push(`./${node.text}`);
    }
  });
  return found;
}
