import { readdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { launchChromium } from '../browser/chromium';
import { missingLine } from '../docs/marked-blocks';
import { Shell, type ShellOptions } from '../docs/shell';
import { freePorts } from '../launcher/free-ports';
import { Scratch } from '../launcher/scratch';
import { until } from '../launcher/until';
import { DEADLINE_MS, Project, ROOT } from './project';
import { interpreter, pinsOf, SDKS, SUPPORTED, uv } from './python-environment';

// Goal: the chapters of docs/start build a working assistant. Method: save their files and run their commands in order,
// with installed packages.

jest.setTimeout(DEADLINE_MS);
const CHAPTERS = path.join(ROOT, 'docs/start');
const OUTPUT_DEADLINE_MS = 120_000;
/** A block whose first line is a comment with the name of its file. */
const FILE = /```(?:py|html)\n(?<content>(?:#|<!--) (?<file>\S+).*?)```/;
/** Commands with their output, if a block of text follows. Those with a terminal keep running. */
const COMMANDS =
  /tools\/adapters runs it(?: in terminal (?<terminal>\d))? -->\n\n```bash\n(?<commands>.*?)```(?:\n\n```text\n(?<output>.*?)\n```)?/;
const STEP = new RegExp(`${FILE.source}|${COMMANDS.source}`, 'gs');

/** Follows the chapters. A command in a numbered terminal ends the previous command of that terminal. */
class Reader {
  private readonly terminals = new Map<string, Shell>();

  constructor(
    private readonly options: ShellOptions,
    private readonly webPort: number,
  ) {}

  async follow(chapter: string): Promise<void> {
    const printed = await readFile(path.join(CHAPTERS, chapter), 'utf8');
    const steps = [...printed.replaceAll(/\b8000\b/g, `${this.webPort}`).matchAll(STEP)];
    expect(steps).not.toEqual([]);
    for (const step of steps) {
      const { file, content = '', terminal, commands = '', output } = step.groups!;
      const expected = output?.split('\n') ?? [];
      if (file !== undefined) await writeFile(path.join(this.options.cwd, file), content);
      else if (terminal !== undefined) await this.start(terminal, commands, expected);
      else await this.run(commands, expected);
    }
  }

  async close(): Promise<void> {
    for (const shell of [...this.terminals.values()].reverse()) await shell.close();
  }

  private async run(commands: string, expected: readonly string[]): Promise<void> {
    const text = await new Shell(this.options).run(commands);
    expect({ commands, missing: missingLine(expected, text), text }).toEqual({ commands, text });
  }

  private async start(terminal: string, commands: string, expected: readonly string[]): Promise<void> {
    const shell = this.terminals.get(terminal) ?? new Shell(this.options);
    this.terminals.set(terminal, shell);
    await shell.close();
    const printed = shell.leaveRunning(commands);
    const hasStarted = (): boolean => missingLine(expected, printed()) === undefined;
    await until(`the output of ${commands}`, hasStarted, OUTPUT_DEADLINE_MS).catch((cause: unknown) => {
      throw new Error(`${commands} printed:\n${printed()}`, { cause });
    });
  }
}

const scratch = new Scratch();
let reader: Reader | undefined;
afterAll(async () => {
  await reader?.close();
  await scratch.clear();
});

/** Installs the packages of all chapters. pip-installation.e2e.ts tests their installation from a git URL. */
async function install(): Promise<Project> {
  const project = await Project.temporary(scratch);
  await uv(project, 'venv', '--python', SUPPORTED.map(interpreter).findLast(Boolean) ?? 'python3');
  const ours = ['server', 'client', 'langgraph'].map((name) => path.join(SDKS, name));
  const others = ['langgraph', 'fastapi==0.170.4', 'uvicorn==0.58.0', 'pytest'];
  await project.run(
    path.join(SDKS, 'client/.venv/bin/uv'),
    ['pip', 'install', '--constraints', pinsOf('langgraph'), ...ours, ...others],
    // The wheel of the server takes the existing build.
    { VIRTUAL_ENV: project.path('.venv'), AGENTSTATE_WHEEL_PROGRAM: ROOT },
  );
  return project;
}

async function approveAfterReload(url: string): Promise<void> {
  const browser = await launchChromium();
  try {
    const page = await browser.newPage();
    page.setDefaultTimeout(OUTPUT_DEADLINE_MS);
    await page.goto(url);
    await page.getByLabel('Message').fill('Water the plants');
    await page.keyboard.press('Enter');
    await page.getByText('Add the task: Water the plants?').waitFor();
    await page.reload();
    await page.getByRole('button', { name: 'Yes' }).click();
    await page.getByText('(done)').waitFor();
    expect(await page.textContent('#reply')).toBe('What else can I do? (done)');
  } finally {
    await browser.close();
  }
}

test('a reader builds the assistant', async () => {
  const project = await install();
  const [nodePort, webPort] = await freePorts(2);
  const environment = {
    ...process.env,
    PATH: `${project.path('.venv/bin')}:${process.env['PATH']}`,
    AGENTSTATE_ENDPOINT: `http://127.0.0.1:${nodePort}`,
    HTTP_HOST: '127.0.0.1',
    HTTP_PORT: `${nodePort}`,
    ADMIN_PORT: '0',
  };
  reader = new Reader({ cwd: project.folder, stateFolder: await scratch.folder(), environment }, webPort!);
  for (const chapter of (await readdir(CHAPTERS)).sort()) {
    await reader.follow(chapter);
    if (chapter === '6-a-page.md') await approveAfterReload(`http://127.0.0.1:${webPort}`);
  }
});
