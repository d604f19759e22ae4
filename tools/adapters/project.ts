import { execFile } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { expectOutput, type ProgramInDocument } from '../docs/program-output';
import type { DocumentedProgram } from '../docs/programs';
import type { Scratch } from '../launcher/scratch';
import { AGENTSTATE } from '../launcher/server-process';
import { withScriptedModel } from './scripted-model';

export const ROOT = path.join(AGENTSTATE, '../..');
/** Only ends a hanging command. The largest suite can take a quarter of an hour on a busy machine. */
export const DEADLINE_MS = 1_800_000;
export const NPM_INSTALL = [
  'install',
  '--ignore-scripts',
  '--prefer-offline',
  '--no-audit',
  '--no-fund',
  '--save-exact',
];

/**
 * Patterns for the names of test files that repeat an adapter's features in pools, in other processes, or beside other
 * implementations. The gate leaves them to the checks `langgraph/matrix` and `served-agents`.
 */
export const OMITTED_FILES = process.env['WITHOUT_VARIATIONS']
  ? ['*copy*', '*deepagents*', '*differential*', '*official?stores*', '*pools*', '*processes*', '*replicas*']
  : [];

export const SDKS = {
  ts: { folder: 'sdks/typescript', manifest: 'package.json' },
  python: { folder: 'sdks/python', manifest: 'pyproject.toml' },
};
export type Language = DocumentedProgram['language'];

/** Returns the folder names of the adapters: all packages of a language except the client and the server. */
export function adapters(language: Language): string[] {
  const { folder, manifest } = SDKS[language];
  return readdirSync(path.join(ROOT, folder)).filter(
    (name) => name !== 'client' && name !== 'server' && existsSync(path.join(ROOT, folder, name, manifest)),
  );
}

/** A folder outside the repository, which contains only the packages that a test installs. */
export class Project {
  private constructor(
    private readonly scratch: Scratch,
    readonly folder: string,
  ) {}

  /** If `ADAPTER_PROJECTS` names a folder, the project is kept there for the next run. */
  static async create(scratch: Scratch, name: string): Promise<Project> {
    const folder = path.resolve(process.env['ADAPTER_PROJECTS'] ?? (await scratch.folder()), name);
    await mkdir(folder, { recursive: true });
    return new Project(scratch, folder);
  }

  static async temporary(scratch: Scratch): Promise<Project> {
    return new Project(scratch, await scratch.folder());
  }

  path(file: string): string {
    return path.join(this.folder, file);
  }

  /** Installs the project's packages. With `ADAPTER_REUSE`, a complete installation of an earlier run is kept. */
  async prepare(install: () => Promise<unknown>): Promise<void> {
    const mark = this.path('.prepared');
    if (process.env['ADAPTER_REUSE'] && existsSync(mark)) return;
    await install();
    await writeFile(mark, '');
  }

  /** Runs a command in the project and returns its standard output. If it fails, the error contains all output. */
  run(command: string, args: readonly string[], environment: NodeJS.ProcessEnv = {}): Promise<string> {
    const env = { ...process.env, ...environment };
    const options = { cwd: this.folder, env, maxBuffer: 67_108_864, timeout: DEADLINE_MS };
    return new Promise((resolve, reject) => {
      execFile(command, args, options, (error, stdout) => {
        if (error === null) resolve(stdout);
        else reject(new Error(`${error.message}\n${stdout}`));
      });
    });
  }

  /** The file for the JUnit report of the project's tests, which tools/checks counts. */
  get report(): string {
    return path.join(process.env['TEST_REPORTS'] ?? this.folder, `${path.basename(this.folder)}.xml`);
  }

  /** Runs a command of Vitest or pytest against a new node. */
  async runTests(
    command: string,
    args: readonly string[],
    environment: NodeJS.ProcessEnv = {},
  ): Promise<void> {
    const server = await this.scratch.start({ dataDir: await this.scratch.folder() });
    const output = await this.run(command, args, {
      AGENTSTATE_ENDPOINT: server.url,
      AGENTSTATE_PROGRAM: path.join(ROOT, 'bin/agentstate'),
      NO_COLOR: '1',
      ...environment,
    });
    await server.kill();
    expect(output).toMatch(/\d+ passed/);
  }

  /** Runs documented programs, each against a new node. */
  async runPrograms(programs: readonly ProgramInDocument[], interpreter: string): Promise<void> {
    await withScriptedModel(async (model) => {
      // Frameworks must not use the settings and files of the developer.
      const environment = { HOME: await this.scratch.folder(), ...model };
      for (const program of programs)
        await expectOutput(this.scratch, program, this.folder, interpreter, environment);
    });
  }
}
