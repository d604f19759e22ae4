import path from 'node:path';
import ts from 'typescript';
import { CODE, lineOf, type Project, walk } from './project';

export interface Import {
  readonly specifier: string;
  readonly line: number;
}

/** Finds all references to other modules: import, export from, import type, import() and require(). */
export function importsOf(project: Project, file: string): readonly Import[] {
  const tree = project.tree(file);
  const found: Import[] = [];
  const add = (node: ts.Node | undefined): void => {
    if (node && ts.isStringLiteralLike(node)) found.push({ specifier: node.text, line: lineOf(tree, node) });
  };
  walk(tree, (node) => {
    if (ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) add(node.moduleSpecifier);
    else if (ts.isExternalModuleReference(node)) add(node.expression);
    else if (ts.isImportTypeNode(node) && ts.isLiteralTypeNode(node.argument)) add(node.argument.literal);
    else if (ts.isCallExpression(node) && loadsModule(node.expression)) add(node.arguments[0]);
  });
  return found;
}

function loadsModule(callee: ts.Expression): boolean {
  if (callee.kind === ts.SyntaxKind.ImportKeyword) return true;
  if (ts.isIdentifier(callee)) return callee.text === 'require';
  return ts.isPropertyAccessExpression(callee) && callee.getText() === 'require.resolve';
}

/** The folder of a library, which others import as `#name`. */
export const folderOf = (lib: string): string =>
  lib === 'client' ? 'sdks/typescript/client' : `libs/${lib}`;

/** Returns the source file behind an import; `undefined` for packages. */
export function importedFile(project: Project, file: string, specifier: string): string | undefined {
  if (specifier.startsWith('#')) return `${folderOf(specifier.slice(1))}/src/index.ts`;
  if (!specifier.startsWith('.')) return undefined;
  const base = path.posix.join(path.posix.dirname(file), specifier);
  const candidates = [base, `${base}.ts`, `${base}.tsx`, `${base}/index.ts`, base.replace(/\.js$/, '.ts')];
  return candidates.find((candidate) => CODE.test(candidate) && project.has(candidate));
}
