import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { launchChromium } from '../browser/chromium';
import { freePorts } from '../launcher/free-ports';
import { Scratch } from '../launcher/scratch';
import { until } from '../launcher/until';
import { DEADLINE_MS, Project, ROOT } from './project';
import { interpreter, pinsOf, PYTHON, SDKS, SUPPORTED, uv } from './python-environment';

// Goal: the worker, the application and the page of the LangGraph guide work together. Method: run them as printed.

jest.setTimeout(DEADLINE_MS);
const scratch = new Scratch();
const cleanups: (() => unknown)[] = [];
afterAll(async () => {
  for (const cleanup of cleanups) await cleanup();
  await scratch.clear();
});

async function install(serverUrl: string): Promise<Project> {
  const project = await Project.temporary(scratch);
  await uv(project, 'venv', '--python', SUPPORTED.map(interpreter).findLast(Boolean) ?? 'python3');
  const packages = [
    path.join(SDKS, 'client'),
    path.join(SDKS, 'langgraph'),
    'langchain',
    'fastapi==0.170.4',
    'uvicorn==0.58.0',
  ];
  await uv(project, 'pip', 'install', '--constraints', pinsOf('langgraph'), ...packages);
  const guide = await readFile(path.join(ROOT, 'docs/frameworks/langgraph.md'), 'utf8');
  for (const [, text = '', file = ''] of guide.matchAll(/^```(?:py|html)\n((?:#|<!--) (\S+).*?)^```$/gms))
    await writeFile(project.path(file), text.replaceAll('http://127.0.0.1:8080', serverUrl));
  await copyFile(path.join(__dirname, 'langgraph-page.shop.py'), project.path('shop.py'));
  return project;
}

test('a user follows and approves a refund across a deploy, and sees no traceback and no run of another', async () => {
  const project = await install((await scratch.start({ dataDir: await scratch.folder() })).url);
  const start = (...args: string[]) => {
    const child = spawn(project.path(PYTHON), args, { cwd: project.folder, stdio: 'ignore' });
    cleanups.push(() => child.kill('SIGKILL'));
    return child;
  };
  const [port] = await freePorts(1);
  const url = `http://127.0.0.1:${port}`;
  const worker = start('worker.py');
  start('-m', 'uvicorn', 'app:app', `--port=${port}`);
  await until('the application', () => fetch(url).then(Boolean, () => false), 120_000);

  const browser = await launchChromium();
  cleanups.push(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000);
  await page.context().addCookies([{ name: 'session', value: 'ada', url }]);
  await page.goto(url);
  const send = async (text: string): Promise<string> => {
    const events = page.waitForRequest(/events$/);
    await page.getByLabel('Message').fill(text);
    await page.keyboard.press('Enter');
    return (await events).url();
  };

  const events = await send('Refund my kettle');
  await page.getByText('Refund 40 euros?').waitFor();
  expect(await page.textContent('p')).toBe('Let me check.Checking the orderRefund 40 euros?YesNo');
  worker.kill('SIGTERM');
  expect(await once(worker, 'exit')).toEqual([0, null]);
  start('worker.py');
  await page.getByRole('button', { name: 'Yes' }).click();
  await page.getByText('(done)').waitFor();
  expect(await page.textContent('p')).toBe('Let me check.Checking the orderpaid 40 to ada (done)');

  const failed = await send('Fail');
  await page.getByText('(failed)').waitFor();
  expect(await (await page.request.get(failed)).text()).toBe('id: 1\nevent: end\ndata: "failed"\n\n');
  const resumed = await page.request.get(events, { headers: { 'last-event-id': '2' } });
  expect(await resumed.text()).toMatch(/^id: 3\n/);

  const headers = { cookie: 'session=bob', 'content-type': 'application/json' };
  const answer = { method: 'POST', headers, body: '{"question":"approve 1","value":true}' };
  const responses = [
    fetch(events),
    fetch(events, { headers }),
    fetch(events.replace(/events$/, 'answers'), answer),
  ];
  expect((await Promise.all(responses)).map(({ status }) => status)).toEqual([401, 404, 404]);
});
