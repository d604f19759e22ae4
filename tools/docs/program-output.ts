import { spawn } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import ts from 'typescript';
import type { Scratch } from '../launcher/scratch';
import { until } from '../launcher/until';
import { missingLine } from './marked-blocks';
import { type DocumentedProgram, programsOf } from './programs';

const ROOT = path.join(__dirname, '../..');
/** Only ends a hanging program. Some import a large framework. */
const DEADLINE_MS = 180_000;

export interface ProgramInDocument extends DocumentedProgram {
  readonly document: string;
}

/** Returns the programs of one language in these documents, whose paths start at the project's root. */
export async function programsIn(
  documents: readonly string[],
  language: DocumentedProgram['language'],
): Promise<readonly ProgramInDocument[]> {
  const found: ProgramInDocument[] = [];
  for (const document of documents) {
    for (const program of programsOf(await readFile(path.join(ROOT, document), 'utf8')))
      if (program.language === language) found.push({ ...program, document });
  }
  return found;
}

/** Runs a program in `folder` and checks its output. It gets a new node, so that it doesn't see the objects of another. */
export async function expectOutput(
  scratch: Scratch,
  { document, line, language, code, output }: ProgramInDocument,
  folder: string,
  interpreter: string,
  environment: NodeJS.ProcessEnv = {},
): Promise<void> {
  const server = await scratch.start({ dataDir: await scratch.folder() });
  const [file, text] = language === 'ts' ? ['main.mjs', javaScriptOf(code)] : ['main.py', code];
  await writeFile(path.join(folder, file), text.replaceAll('http://127.0.0.1:8080', server.url));
  const child = spawn(interpreter, [file], {
    cwd: folder,
    env: { PATH: process.env['PATH'], PYTHONUNBUFFERED: '1', ...environment },
  });
  let out = '';
  let err = '';
  child.stdout.on('data', (chunk: Buffer) => (out += chunk.toString()));
  child.stderr.on('data', (chunk: Buffer) => (err += chunk.toString()));
  let exitCode: number | null | undefined;
  child.on('close', (status) => (exitCode = status));
  const where = `${document}:${line}`;
  const isDone = (): boolean =>
    exitCode !== undefined || (output.length > 0 && missingLine(output, out) === undefined);
  try {
    await until(`${where} to print ${JSON.stringify(output)} or to end`, isDone, DEADLINE_MS);
    expect({ where, missing: missingLine(output, out), code: exitCode ?? 0, err, out }).toEqual({
      where,
      code: 0,
      err: '',
      out,
    });
  } finally {
    child.kill('SIGKILL');
    await server.kill();
  }
}

/** Removes the types without checking them; the tests that install the package into projects check them. */
function javaScriptOf(code: string): string {
  const compilerOptions = { module: ts.ModuleKind.ESNext, target: ts.ScriptTarget.ES2022 };
  return ts.transpileModule(code, { compilerOptions }).outputText;
}
