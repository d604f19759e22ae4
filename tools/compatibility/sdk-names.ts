import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import path from 'node:path';
import ts from 'typescript';
import type { Name } from './names';

/** The folders of the clients in the first release. */
const FIRST_FOLDERS = { typescript: 'libs/client', python: 'sdks/python' };

/** Returns the source folder of each package of a language, by the package's folder name. */
function packagesOf(root: string, language: keyof typeof FIRST_FOLDERS): [name: string, source: string][] {
  const first = path.join(root, FIRST_FOLDERS[language], 'src');
  if (existsSync(first)) return [['client', first]];
  const folder = path.join(root, 'sdks', language);
  return readdirSync(folder)
    .map((name): [string, string] => [name, path.join(folder, name, 'src')])
    .filter(([, source]) => existsSync(source));
}

/** Returns the exports of the TypeScript packages, with the public members of their classes and types. */
export function typescriptNames(root: string): Name[] {
  const entries = packagesOf(root, 'typescript')
    .flatMap(([name, source]) =>
      ['index', 'node', 'browser'].map((entry) => ({
        name: `${name}/${entry}`,
        file: path.join(source, `${entry}.ts`),
      })),
    )
    .filter(({ file }) => existsSync(file));
  const options = { module: ts.ModuleKind.Node16, target: ts.ScriptTarget.ES2023, strict: true, types: [] };
  const program = ts.createProgram(
    entries.map(({ file }) => file),
    options,
  );
  const checker = program.getTypeChecker();
  const isPublic = (declaration: ts.Declaration): boolean =>
    !declaration.getSourceFile().fileName.includes('node_modules') &&
    (ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.NonPublicAccessibilityModifier) === 0 &&
    !ts.getJSDocTags(declaration).some(({ tagName }) => tagName.text === 'internal');
  return entries.flatMap(({ name, file }) => {
    const source = program.getSourceFile(file);
    const module = source && checker.getSymbolAtLocation(source);
    return (module ? checker.getExportsOfModule(module) : []).flatMap((exported): Name[] => {
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const members = checker
        .getPropertiesOfType(checker.getDeclaredTypeOfSymbol(symbol))
        .filter((member) => !/^(#|__)/.test(member.name) && member.declarations?.some(isPublic));
      return [
        [`typescript ${name}`, exported.name],
        ...members.map((member): Name => [`typescript ${name} ${exported.name}`, member.name]),
      ];
    });
  });
}

/** Returns the exports of the Python packages, with their public members and parameters. `script` is python_names.py. */
export function pythonNames(root: string, script: string): Name[] {
  const sources = packagesOf(root, 'python').map(([, source]) => source);
  return JSON.parse(execFileSync('python3', [script, ...sources], { encoding: 'utf8' })) as Name[];
}
