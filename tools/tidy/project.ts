import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import ts from 'typescript';

/** A violation of a rule. */
export interface Finding {
  readonly file: string;
  /** Line number from 1; 0 stands for the whole file. */
  readonly line: number;
  readonly message: string;
}

/** Each rule gets all files, because some rules compare files with each other. */
export type Rule = (project: Project) => readonly Finding[];

/** The project's text files, by their path from the root with `/` as separator. */
export class Project {
  private readonly trees = new Map<string, ts.SourceFile>();

  constructor(readonly files: ReadonlyMap<string, string>) {}

  /** Returns the paths that match, sorted. */
  matching(pattern: RegExp): readonly string[] {
    return [...this.files.keys()].filter((file) => pattern.test(file)).sort();
  }

  has(file: string): boolean {
    return this.files.has(file);
  }

  text(file: string): string {
    const text = this.files.get(file);
    if (text === undefined) throw new Error(`no such file in the project: ${file}`);
    return text;
  }

  /** The syntax tree of a source file, parsed once. */
  tree(file: string): ts.SourceFile {
    let tree = this.trees.get(file);
    if (tree === undefined) {
      tree = ts.createSourceFile(file, this.text(file), ts.ScriptTarget.ES2023, true);
      this.trees.set(file, tree);
    }
    return tree;
  }
}

/** Folders with generated or downloaded files. */
const IGNORED = /^(\.git|\.venv|node_modules|dist|data|coverage|__pycache__|\.mypy_cache|\.pytest_cache)$/;
const TEXT = /(\.(tsx?|mjs|cjs|js|json|md|ya?ml|sh|py|toml|css|html|tpl|txt)|(^|\/)[^./]+|(^|\/)\.[^/]+)$/;

/** Pictures are listed without their content, to check links to them. */
const PICTURE = /\.(png|svg)$/;

/** Reads the working tree, including files that are not committed yet. */
export function readProject(root: string): Project {
  const files = new Map<string, string>();
  const visit = (folder: string): void => {
    for (const entry of readdirSync(path.join(root, folder), { withFileTypes: true })) {
      const file = folder === '' ? entry.name : `${folder}/${entry.name}`;
      if (IGNORED.test(entry.name)) continue;
      if (entry.isDirectory()) visit(file);
      else if (entry.isFile() && TEXT.test(file))
        files.set(file, readFileSync(path.join(root, file), 'utf8'));
      else if (entry.isFile() && PICTURE.test(file)) files.set(file, '');
    }
  };
  visit('');
  return new Project(files);
}

export const lineOf = (tree: ts.SourceFile, node: ts.Node): number =>
  tree.getLineAndCharacterOfPosition(node.getStart(tree)).line + 1;

/** Calls `visit` for every node of a tree. */
export function walk(node: ts.Node, visit: (node: ts.Node) => void): void {
  visit(node);
  ts.forEachChild(node, (child) => walk(child, visit));
}

export const isTest = (file: string): boolean => /\.(spec|e2e)\.ts$/.test(file);
/** Tests, and the folders with code that only tests and benchmarks use. */
export const servesTests = (file: string): boolean => isTest(file) || /\/(testing|test|bench)\//.test(file);
/** Source code, except fixtures and test data. */
export const CODE = /^(?!.*\/(fixtures|testdata)\/).*\.(tsx?|mjs|cjs)$/;
