import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { markedBlocks } from '../docs/marked-blocks';
import { Shell } from '../docs/shell';
import { freePorts } from '../launcher/free-ports';
import type { Scratch } from '../launcher/scratch';
import { until } from '../launcher/until';
import { type Language, Project, ROOT } from './project';

const INSTALLERS = { ts: /^np[mx] /, python: /^pip / };
const TUTORIAL = 'docs/tutorials/survive-a-crash.md';

/** A git repository with the working tree. Runs the documented commands that install from it, as they are printed. */
export class Repository {
  private environment: Promise<NodeJS.ProcessEnv> | undefined;

  /** An installation from the `sources` builds the server; the `built package` reuses the build of the working tree. */
  constructor(
    private readonly scratch: Scratch,
    private readonly content: 'sources' | 'built package',
  ) {}

  /** Runs a guide's installation for one language. The folder of `interpreter` comes first on the PATH. */
  async install(project: Project, guide: string, language: Language, interpreter: string): Promise<void> {
    const commands = markedBlocks(await readFile(path.join(ROOT, `docs/${guide}.md`), 'utf8'))
      .filter((block) => block.commands.includes('$REPOSITORY'))
      .flatMap((block) => block.commands.split('\n'))
      .filter((line) => INSTALLERS[language].test(line));
    expect(commands).not.toEqual([]);
    await this.run(project, commands, { PATH: `${path.dirname(interpreter)}:${process.env['PATH']}` });
  }

  /**
   * Follows a section of the tutorial in an empty folder. Its three blocks install and start a node, define a worker, and
   * run it twice, with the output in comments.
   */
  async followTutorial(heading: string): Promise<void> {
    const section = (await readFile(path.join(ROOT, TUTORIAL), 'utf8')).split(`\n## ${heading}\n`)[1]!;
    const [setup = [], worker = [], runs = []] = [...section.matchAll(/^```\w+\n(.*?)\n```$/gms)].map(
      (block) => block[1]!.split('\n'),
    );
    const project = await Project.temporary(this.scratch);
    await this.run(project, setup.slice(0, -1));
    await writeFile(project.path(/as `(.+?)`/.exec(section)![1]!), worker.join('\n'));

    const [port] = await freePorts(1);
    const url = `http://127.0.0.1:${port}`;
    const environment = { ...process.env, HTTP_PORT: `${port}`, AGENTSTATE_ENDPOINT: url };
    const shell = new Shell({ cwd: project.folder, stateFolder: project.folder, environment });
    try {
      const printed = shell.leaveRunning(setup.at(-1)!);
      await until('the node', () => printed().includes(url), 120_000);
      const output = await project.run('bash', ['-c', runs.join('\necho "exit $?"\n')], environment);
      const [killed, resumed] = runs.map((line) => line.split('# ')[1]);
      expect(output).toBe(`${killed}\nexit 137\n${resumed}\n`);
    } finally {
      await shell.close();
    }
  }

  private async run(project: Project, commands: string[], more: NodeJS.ProcessEnv = {}): Promise<void> {
    this.environment ??= this.commit();
    await project.run('bash', ['-euc', commands.join('\n')], { ...(await this.environment), ...more });
  }

  private async unpackedPackage(): Promise<string> {
    const unpacked = await Project.temporary(this.scratch);
    const tarball = await unpacked.run('npm', ['pack', '--silent', '--ignore-scripts', ROOT]);
    await unpacked.run('tar', ['-xzf', tarball.trim()]);
    // npm builds a package from git if it has scripts.
    await unpacked.run('npm', ['pkg', 'delete', 'scripts', '--prefix=package']);
    return unpacked.path('package');
  }

  private async commit(): Promise<NodeJS.ProcessEnv> {
    const copy = await Project.temporary(this.scratch);
    const tree = this.content === 'sources' ? ROOT : await this.unpackedPackage();
    const git = ['-C', tree, `--git-dir=${copy.folder}/.git`, `--work-tree=${tree}`];
    const author = ['-c', 'user.name=test', '-c', 'user.email=test@example.com'];
    await copy.run('git', ['init']);
    await copy.run('git', [...git, 'add', '.']);
    await copy.run('git', [...git, ...author, 'commit', '--quiet', '--no-gpg-sign', '--message=test']);
    // Each clone would compress the loose objects again.
    await copy.run('git', ['repack', '-dq']);
    // npx keeps each installation in npm's cache, so only the downloads are shared with the developer's.
    const downloads = path.join((await copy.run('npm', ['config', 'get', 'cache'])).trim(), '_cacache');
    await mkdir(downloads, { recursive: true });
    await symlink(downloads, copy.path('_cacache'));
    return {
      REPOSITORY: `file://${copy.folder}`,
      npm_config_cache: copy.folder,
      npm_config_prefer_offline: 'true',
      // `npm test` passes on the repository's setting. A user has none, and any value would override the clone's .npmrc.
      npm_config_ignore_scripts: undefined,
    };
  }
}
