import path from 'node:path';
import { moduleOf } from '../../tools/adapters/documents';
import * as node from '../../tools/adapters/node-environment';
import { adapters, NPM_INSTALL, Project } from '../../tools/adapters/project';
import * as python from '../../tools/adapters/python-environment';
import type { ProgramInDocument } from '../../tools/docs/program-output';
import type { Scratch } from '../../tools/launcher/scratch';

/** Runs documented programs in projects with today's client, and today's adapters that they import. */
export class Programs {
  private readonly projects = new Map<string, Project>();

  constructor(private readonly scratch: Scratch) {}

  /** Resolves to the program's error, or to `undefined` if it prints the documented output. A failed installation rejects. */
  async errorOf(program: ProgramInDocument): Promise<string | undefined> {
    const { language, code } = program;
    const imported = adapters(language).filter((adapter) =>
      code.includes(language === 'ts' ? `@agentstate/${adapter}` : moduleOf(adapter)),
    );
    const name = [language, ...imported].join();
    let project = this.projects.get(name);
    if (project === undefined) {
      project = await Project.temporary(this.scratch);
      await (language === 'ts' ? installTypeScript : installPython)(project, imported);
      this.projects.set(name, project);
    }
    const interpreter = language === 'ts' ? process.execPath : project.path(python.PYTHON);
    return project.runPrograms([program], interpreter).then(() => undefined, String);
  }
}

async function installTypeScript(project: Project, imported: readonly string[]): Promise<void> {
  await node.resetManifest(project);
  const folders = ['client', ...imported].map((name) => path.join(node.SDKS, name));
  const tarballs = (await project.run('npm', ['pack', '--silent', '--ignore-scripts', ...folders]))
    .trim()
    .split('\n');
  const pins = imported.flatMap((adapter) => node.pinsOf(adapter, 'devDependencies'));
  await project.run('npm', [...NPM_INSTALL, ...tarballs, ...pins]);
}

async function installPython(project: Project, imported: readonly string[]): Promise<void> {
  const newest = python.SUPPORTED.map(python.interpreter).findLast(Boolean) ?? 'python3';
  await python.uv(project, 'venv', '--python', newest);
  const packages = ['client', ...imported].map((name) => `--editable=${path.join(python.SDKS, name)}`);
  const pins = imported.map((adapter) => `--requirements=${python.pinsOf(adapter)}`);
  await python.uv(project, 'pip', 'install', ...packages, ...pins);
}
