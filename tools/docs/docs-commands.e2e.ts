import { randomBytes } from 'node:crypto';
import { readFileSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Scratch } from '../launcher/scratch';
import type { ServerProcess } from '../launcher/server-process';
import { type MarkedBlock, markedBlocks, missingLine } from './marked-blocks';
import { Shell } from './shell';
import { TypedProject } from './typed-project';

const ROOT = path.join(__dirname, '../..');
/** Pages for operators. Their node requires tokens, and the reader has its key. Other pages use an open node. */
const PAGES_WITH_KEY = ['docs/operations/backup-and-restore.md', 'docs/operations/disaster-recovery.md'];
const OUTPUT_DEADLINE_MS = 120_000;

/** The README and every page below `docs`, except decision records, which describe past experiments. */
const DOCUMENTS = [
  'README.md',
  ...readdirSync(path.join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.md') && !file.startsWith('adr'))
    .map((file) => `docs/${file}`)
    .sort(),
].map((document) => ({ document, blocks: markedBlocks(readFileSync(path.join(ROOT, document), 'utf8')) }));

/** Goal: the commands in the documents work. Method: run them against a new node and compare their output. */
describe('documents', () => {
  const scratch = new Scratch();
  let shell: Shell | undefined;
  afterEach(async () => {
    await shell?.close();
    await scratch.clear();
  });

  const documents = DOCUMENTS.filter(({ blocks }) => blocks.some(({ kind }) => kind !== 'not run'));
  test('documents with commands exist', () => expect(documents.length).toBeGreaterThan(5));

  test.each(documents)(
    '$document: the commands print the documented output',
    async ({ document, blocks }) => {
      const project = await TypedProject.in(await scratch.folder());
      const environment = environmentOf(project, PAGES_WITH_KEY.includes(document));
      const server = await scratch.start({ dataDir: path.join(project.folder, 'data'), environment });
      shell = new Shell({
        cwd: project.folder,
        stateFolder: await scratch.folder(),
        environment: {
          ...process.env,
          // `agentstate` is installed, and uses the reader's node by default.
          PATH: `${path.join(project.folder, 'bin')}:${process.env['PATH']}`,
          AGENTSTATE_ENDPOINT: server.url,
          ...environment,
        },
      });
      await new Reader(document, project, server, shell).run(blocks);
    },
    300_000,
  );
});

/** Returns the environment of the reader's node and shell. */
function environmentOf(project: TypedProject, withKey: boolean): Record<string, string> {
  const ports = { HTTP_PORT: project.port('8080'), ADMIN_PORT: project.port('9090') };
  const open = { ...ports, HTTP_HOST: '127.0.0.1' };
  const key = randomBytes(32).toString('base64');
  return withKey ? { ...open, DEV_MODE: 'false', CAP_KEY_ACTIVE: key } : open;
}

interface Expectation {
  readonly where: string;
  readonly output: readonly string[];
  readonly printed: () => string;
}

/** Runs the commands of a document in order. */
class Reader {
  private backgroundOutputs: Expectation[] = [];

  constructor(
    private readonly document: string,
    private readonly project: TypedProject,
    private readonly server: ServerProcess,
    private readonly shell: Shell,
  ) {}

  async run(blocks: readonly MarkedBlock[]): Promise<void> {
    for (const block of blocks) await this.runBlock(block);
    await this.checkBackgroundOutputs();
  }

  private async runBlock({ line, kind, commands, output }: MarkedBlock): Promise<void> {
    const where = `${this.document}:${line}`;
    const typed = this.project.typed(commands);
    if (kind === 'background') {
      const running = this.shell.leaveRunning(typed);
      const printed = (): string => this.project.shown(running());
      // The next commands may produce the rest of the output.
      const started = output.findLastIndex((text) => text.includes('serving'));
      await waitFor({ where, output: output.slice(0, Math.max(started, 0) + 1), printed });
      this.backgroundOutputs.push({ where, output, printed });
    } else if (kind === 'run') {
      const text = this.project.shown(await this.shell.run(typed));
      expect({ where, missing: missingLine(output, text), text }).toEqual({ where, text });
    } else if (kind === 'stop') {
      await this.checkBackgroundOutputs();
      await this.shell.close();
      if (this.server.isRunning) await this.server.stop();
    }
  }

  private async checkBackgroundOutputs(): Promise<void> {
    for (const expectation of this.backgroundOutputs.splice(0)) await waitFor(expectation);
  }
}

async function waitFor({ where, output, printed }: Expectation): Promise<void> {
  const deadlineMs = Date.now() + OUTPUT_DEADLINE_MS;
  for (
    let missing = missingLine(output, printed());
    missing !== undefined;
    missing = missingLine(output, printed())
  ) {
    if (Date.now() > deadlineMs) throw new Error(`${where} never printed ${missing}, but:\n${printed()}`);
    await delay(20);
  }
}
