import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import type { Browser } from 'playwright-core';
import { launchChromium } from '../browser/chromium';
import { freePorts } from '../launcher/free-ports';
import { Scratch } from '../launcher/scratch';
import { until } from '../launcher/until';
import { DEADLINE_MS, NPM_INSTALL, Project, ROOT } from './project';
import { interpreter, pinsOf, PYTHON, SDKS, SUPPORTED, uv } from './python-environment';

// Goal: with each stock hook, the assistant's page survives a reload, a killed worker and an approval, and shows no text twice.
// Method: serve the example with the installed adapter, and check every state of the page in Chromium.

const PATIENCE_MS = 120_000;
const OLD_SDK = 'old-sdk';
const PAGES = [
  ['@langchain/react', 'page.jsx', []],
  ['the hook of @langchain/langgraph-sdk', 'classic.jsx', []],
  [
    'the hook of @langchain/langgraph-sdk 1.0',
    'classic.jsx',
    [`--alias:@langchain/langgraph-sdk=${OLD_SDK}`],
  ],
] as const;

jest.setTimeout(DEADLINE_MS);
const scratch = new Scratch();
const cleanups: (() => unknown)[] = [];
const workers: ChildProcess[] = [];
let project: Project;
let browser: Browser;
let endpoint: string;
let apiUrl: string;

function start(args: readonly string[], variables: NodeJS.ProcessEnv = {}): ChildProcess {
  const child = spawn(project.path(PYTHON), ['-m', 'agentstate_langgraph.server', ...args], {
    cwd: project.folder,
    env: { ...process.env, AGENTSTATE_ENDPOINT: endpoint, ...variables },
    stdio: 'ignore',
  });
  cleanups.push(() => child.kill('SIGKILL'));
  return child;
}

function startWorker(secondsPerWord: number): ChildProcess {
  workers.push(start(['--only=worker', '--ttl-seconds=3'], { SECONDS_PER_WORD: String(secondsPerWord) }));
  return workers.at(-1)!;
}

async function kill(child: ChildProcess): Promise<void> {
  child.kill('SIGKILL');
  await once(child, 'exit');
}

/** Returns the URL of the page. */
async function servePage(source: string, options: readonly string[]): Promise<string> {
  const bundling = [`page/${source}`, '--bundle', '--jsx=automatic', '--outfile=page.js', ...options];
  await project.run(project.path('node_modules/.bin/esbuild'), bundling);
  const script = (await readFile(project.path('page.js'), 'utf8')).replace('http://127.0.0.1:2024', apiUrl);
  const html = await readFile(project.path('page/index.html'));
  const server = createServer((request, response) => {
    const isScript = request.url === '/page.js';
    response
      .setHeader('content-type', isScript ? 'text/javascript' : 'text/html')
      .end(isScript ? script : html);
  });
  cleanups.push(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

beforeAll(async () => {
  project = await Project.temporary(scratch);
  await cp(path.join(ROOT, 'examples/assistant'), project.folder, { recursive: true });
  await cp(path.join(__dirname, 'langgraph-server.classic.jsx'), project.path('page/classic.jsx'));
  await writeFile(project.path('package.json'), await readFile(project.path('page/package.json')));
  await project.run('npm', [
    ...NPM_INSTALL,
    `${OLD_SDK}@npm:@langchain/langgraph-sdk@1.0.0`,
    '@langchain/langgraph-sdk@1.17.0',
  ]);
  await uv(project, 'venv', '--python', SUPPORTED.map(interpreter).findLast(Boolean) ?? 'python3');
  const packages = [path.join(SDKS, 'client'), `${path.join(SDKS, 'langgraph')}[server]`, 'langchain'];
  await uv(project, 'pip', 'install', '--constraints', pinsOf('langgraph'), ...packages);

  endpoint = (await scratch.start({ dataDir: await scratch.folder() })).url;
  const [port] = await freePorts(1);
  apiUrl = `http://127.0.0.1:${port}`;
  start(['--only=web', `--port=${port}`]);
  await until('the server', () => fetch(`${apiUrl}/ok`).then(Boolean, () => false), PATIENCE_MS);
  browser = await launchChromium();
  cleanups.push(() => browser.close());
});

afterEach(() => workers.splice(0).forEach((worker) => worker.kill('SIGKILL')));

afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
  await scratch.clear();
});

test.each(PAGES)('a page with %s', async (_, source, options) => {
  // This worker never gets past the first word.
  const stuck = startWorker(3_600);
  const page = await browser.newPage();
  page.setDefaultTimeout(PATIENCE_MS);
  const states: string[] = [];
  await page.exposeFunction('noteState', (text: string) => states.push(text));
  await page.addInitScript(`new MutationObserver(() => noteState(document.querySelector('ul')?.textContent ?? ''))
    .observe(document, { subtree: true, childList: true, characterData: true })`);
  const send = async (text: string): Promise<void> => {
    await page.getByLabel('Message').fill(text);
    await page.keyboard.press('Enter');
  };
  const shows = async (isBusy: boolean, ...messages: string[]): Promise<void> => {
    const read = () => page.locator(`ul[aria-busy=${isBusy}] li`).allTextContents();
    await until('the page', async () => (await read()).join('|') === messages.join('|'), PATIENCE_MS).catch(
      async () => expect(await read()).toEqual(messages),
    );
  };

  await page.goto(await servePage(source, options));
  await send('tea');
  await shows(true, 'tea', 'Let ');
  await page.reload();
  await shows(true, 'tea', 'Let ');
  await kill(stuck);
  const worker = startWorker(0.02);
  const firstTurn = ['tea', 'Let me think about tea, one word at a time.'];
  await shows(false, ...firstTurn);

  await send('mail bob');
  await page.getByRole('button', { name: 'Yes' }).waitFor();
  await page.reload();
  await page.getByRole('button', { name: 'Yes' }).click();
  await shows(false, ...firstTurn, 'mail bob', 'I have written to bob.');
  expect(await page.getByRole('button').count()).toBe(0);
  expect(states.filter((text) => /Let .*Let |I have .*I have /.test(text))).toEqual([]);
  await page.close();
  worker.kill('SIGTERM');
  expect(await once(worker, 'exit')).toEqual([0, null]);
});
