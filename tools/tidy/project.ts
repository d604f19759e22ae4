import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';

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
}

/** Folders with generated or downloaded files. */
const IGNORED = /^(\.git|\.venv|node_modules|dist|data|coverage|__pycache__|\.mypy_cache|\.pytest_cache)$/;
const TEXT = /(\.([jt]sx?|mjs|cjs|json|md|ya?ml|sh|py|toml|css|html|tpl|txt)|(^|\/)[^./]+|(^|\/)\.[^/]+)$/;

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

/** Source code, except fixtures and test data. */
export const CODE = /^(?!.*\/(fixtures|testdata)\/).*\.(tsx?|mjs|cjs)$/;
