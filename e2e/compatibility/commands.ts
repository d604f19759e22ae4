import { randomBytes } from 'node:crypto';
import { rm, symlink } from 'node:fs/promises';
import path from 'node:path';
import { type MarkedBlock, missingLine } from '../../tools/docs/marked-blocks';
import { Shell } from '../../tools/docs/shell';
import { TypedProject } from '../../tools/docs/typed-project';
import { freePorts } from '../../tools/launcher/free-ports';
import type { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import type { Failures } from './exceptions';
import type { Page } from './manual';

/** Pages for operators. Their node requires tokens, and the reader has its key. */
const PAGES_WITH_KEY = /\/(backup-and-restore|disaster-recovery)\.md$/;
/** A collector of traces and an identity provider. The pages only configure them, so an unused port replaces them. */
const OTHER_SERVICES = /127\.0\.0\.1:4318|id\.example\.com/g;
/** Only ends the wait for output that never comes. */
const OUTPUT_DEADLINE_MS = 60_000;

/**
 * Runs the commands of a page against a new node, with the programs in the folder `examples`. Unlike the check `docs`, it
 * continues after a failure, so that an exception doesn't hide the rest of its page.
 */
export async function runCommands(scratch: Scratch, page: Page, examples: string): Promise<Failures> {
  const { project, server, shell } = await prepareReader(scratch, page, examples);
  const [unusedPort] = await freePorts(1);
  const failures: Failures = new Map();
  const compare = (block: MarkedBlock, printed: string): void => {
    for (const missing of missingLines(block.output, project.shown(printed)))
      failures.set(nameOf(page, block, missing), `This line is missing in:\n${printed}`);
  };
  // After the deadline, `compare` reports the missing lines.
  const waitFor = (lines: readonly string[], printed: () => string): Promise<unknown> => {
    const isComplete = (): boolean => missingLine(lines, project.shown(printed())) === undefined;
    return until('the output', isComplete, OUTPUT_DEADLINE_MS).catch(() => undefined);
  };
  const running = new Map<MarkedBlock, () => string>();
  const stop = async (): Promise<void> => {
    for (const [block, printed] of running) {
      await waitFor(block.output, printed);
      compare(block, printed());
    }
    running.clear();
    await shell.close();
    if (server.isRunning) await server.stop();
  };

  for (const block of page.blocks) {
    const commands = project.typed(block.commands).replace(OTHER_SERVICES, `127.0.0.1:${unusedPort}`);
    if (block.kind === 'stop') await stop();
    else if (block.kind === 'run')
      await shell.run(commands).then(
        (printed) => compare(block, printed),
        (error: unknown) => failures.set(nameOf(page, block), String(error)),
      );
    else {
      const printed = shell.leaveRunning(commands);
      running.set(block, printed);
      // The next commands may produce the rest of the output.
      const started = block.output.findLastIndex((text) => text.includes('serving'));
      await waitFor(block.output.slice(0, Math.max(started, 0) + 1), printed);
    }
  }
  await stop();
  return failures;
}

/** Returns the names under which a page can fail: one for the exit code of each block, and one for each line of output. */
export function namesIn(page: Page): string[] {
  return page.blocks.flatMap((block) =>
    [undefined, ...block.output].map((text) => nameOf(page, block, text)),
  );
}

function nameOf({ document }: Page, { line }: MarkedBlock, output?: string): string {
  return output === undefined ? `${document}:${line}` : `${document}:${line} > ${output.trim()}`;
}

function missingLines(expected: readonly string[], printed: string): string[] {
  const missing = missingLine(expected, printed);
  if (missing === undefined) return [];
  const others = expected.filter((line) => line !== missing);
  return [missing, ...missingLines(others, printed)];
}

async function prepareReader(scratch: Scratch, { document }: Page, examples: string) {
  const project = await TypedProject.in(await scratch.folder());
  await rm(path.join(project.folder, 'examples'));
  await symlink(examples, path.join(project.folder, 'examples'));
  const key = { DEV_MODE: 'false', CAP_KEY_ACTIVE: randomBytes(32).toString('base64') };
  const environment = {
    HTTP_HOST: '127.0.0.1',
    HTTP_PORT: project.port('8080'),
    ADMIN_PORT: project.port('9090'),
    ...(PAGES_WITH_KEY.test(document) ? key : {}),
  };
  const server = await scratch.start({ dataDir: path.join(project.folder, 'data'), environment });
  const PATH = `${path.join(project.folder, 'bin')}:${process.env['PATH']}`;
  const shell = new Shell({
    cwd: project.folder,
    stateFolder: await scratch.folder(),
    environment: { ...process.env, PATH, AGENTSTATE_ENDPOINT: server.url, ...environment },
  });
  scratch.keep({ stop: () => shell.close() });
  return { project, server, shell };
}
