import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { launchChromium } from '../browser/chromium';
import { freePorts } from '../launcher/free-ports';
import { Scratch } from '../launcher/scratch';
import { until } from '../launcher/until';
import { pinsOf, SDKS } from './node-environment';
import { DEADLINE_MS, NPM_INSTALL, Project, ROOT } from './project';
import { Repository } from './repository';
import { withScriptedModel } from './scripted-model';

const NEXT = ['next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1', '@types/react@19.3.4', 'typescript@6.0.3'];
const TEST_TOOLS = ['vitest@4.1.12', '@types/node@20.19.43'];
const VITEST = [
  'node_modules/vitest/vitest.mjs',
  'run',
  '--globals',
  '--reporter=dot',
  '--testTimeout=240000',
];
/** The files of a new Next.js application that the guide doesn't print. */
const SCAFFOLD = {
  'app/layout.tsx': `export default ({ children }: { children: React.ReactNode }) => <html><body>{children}</body></html>;`,
  'tsconfig.json': '{"compilerOptions":{"strict":true},"include":["app"]}',
};

jest.setTimeout(DEADLINE_MS);
const scratch = new Scratch();
const started: ChildProcess[] = [];
let project: Project;

beforeAll(async () => {
  project = await Project.temporary(scratch);
  await writeFile(project.path('package.json'), '{"private":true,"type":"module"}');
  await new Repository(scratch, 'built package').install(
    project,
    'frameworks/ai-sdk',
    'ts',
    process.execPath,
  );
  await project.run('npm', [...NPM_INSTALL, ...NEXT, ...TEST_TOOLS]);
});
afterAll(async () => {
  for (const child of started) child.kill('SIGKILL');
  await scratch.clear();
});

/** Goal: the guide's files work as printed. Method: build them with Next.js, and use the page in Chromium. */
test('the application of the guide', async () => {
  const guide = await readFile(path.join(ROOT, 'docs/frameworks/ai-sdk.md'), 'utf8');
  const printed = Array.from(
    guide.matchAll(/^```\w+\n\/\/ (\S+)\n(.*?)^```$/gms),
    ([, file, code]) => [file!, code!] as const,
  );
  for (const [file, code] of [...Object.entries(SCAFFOLD), ...printed]) {
    await mkdir(path.dirname(project.path(file)), { recursive: true });
    await writeFile(project.path(file), code);
  }
  const { url } = await scratch.start({ dataDir: await scratch.folder() });
  const variables = { AGENTSTATE_ENDPOINT: url, NEXT_TELEMETRY_DISABLED: '1', NODE_ENV: 'production' };
  const next = 'node_modules/next/dist/bin/next';
  await project.run(process.execPath, [next, 'build'], variables);

  await withScriptedModel(async (model) => {
    const [port] = await freePorts(1);
    const env = { PATH: process.env['PATH'], ...variables, ...model };
    for (const args of [[next, 'start', '--hostname=127.0.0.1', `--port=${port}`], ['worker.mjs']])
      started.push(
        spawn(process.execPath, args, { cwd: project.folder, env, stdio: ['ignore', 'ignore', 'inherit'] }),
      );
    const address = `http://127.0.0.1:${port}`;
    await until('the web server', () =>
      fetch(address).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
    const browser = await launchChromium();
    try {
      const page = await browser.newPage();
      // The first wait for a change shows that the page is interactive.
      await Promise.all([page.waitForRequest(/after=/), page.goto(address)]);
      await page.getByRole('combobox').selectOption('thorough');
      await page.getByRole('textbox').fill('Where is my order?');
      await page.getByRole('button', { name: 'Send' }).click();
      await page.getByRole('button', { name: 'Approve' }).waitFor();
      await page.reload();
      await page.getByText('Order 4211 was found.').waitFor();
      await page.getByRole('button', { name: 'Approve' }).click();
      await page.getByText('so I will refund it').nth(1).waitFor();
      // A web server waits for the end of a running answer, and no other worker would finish this one.
      await until('the second question', async () => {
        const waiting = await fetch(`${url}/v1/ai-sdk/runs?status=waiting`);
        return ((await waiting.json()) as unknown[]).length === 1;
      });
      // The tab is still open.
      for (const child of started) child.kill();
      await Promise.all(started.map((child) => once(child, 'exit')));
    } finally {
      await browser.close();
    }
  });
});

test('the differential test after every event, and a large photo', async () => {
  await project.run('npm', [...NPM_INSTALL, ...pinsOf('ai-sdk', 'devDependencies')]);
  await cp(path.join(SDKS, 'ai-sdk/test'), project.path('test'), { recursive: true });
  const args = [...VITEST, '--reporter=junit', `--outputFile=${project.report}`, 'differential', 'files'];
  await project.runTests(process.execPath, args, { FULL_SET: '1' });
});
