// Takes docs/images/console.png while the example team of agents works. See apps/console/README.md.
import { spawn } from 'node:child_process';
import { cp, mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { ServerProcess } from '../launcher/server-process';
import { launchChromium } from './chromium';

const ROOT = path.join(__dirname, '../../..');
const NS = 'agent://board';

async function takePicture(): Promise<void> {
  const browser = await launchChromium();
  const folder = await mkdtemp(path.join(os.tmpdir(), 'docs-'));
  // The tasks show the paths of their files, which must not name the user's folders.
  await cp(path.join(ROOT, 'docs/operations'), folder, { recursive: true });
  const server = await ServerProcess.start({ dataDir: path.join(folder, 'data') });
  const url = `http://127.0.0.1:${server.port}`;
  const options = ['--url', url, '--namespace', NS, '--folder', folder, '--pause', '1500'];
  const team = spawn(process.execPath, ['examples/agent-board/main.mjs', ...options], {
    cwd: ROOT,
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  try {
    const page = await browser.newPage({
      viewport: { width: 1_360, height: 740 },
      deviceScaleFactor: 1.5,
      colorScheme: 'dark',
    });
    await page.goto(`${url}/ui#/objects?ns=${NS}`);
    await page.getByRole('cell', { name: 'done' }).nth(9).waitFor();
    await page.getByRole('link', { name: 'Time' }).click();
    await page.getByRole('link', { name: 'task/configuration.md' }).click();
    await page.getByTitle('Show the namespace at this moment').first().click();
    await page.getByText('as of #').waitFor();
    await page.getByRole('cell', { name: 'done' }).nth(9).waitFor({ state: 'detached' });
    await page.mouse.move(0, 0);
    await page.screenshot({ path: path.join(ROOT, 'docs/images/console.png'), animations: 'disabled' });
  } finally {
    team.kill();
    await Promise.all([browser.close(), server.kill()]);
    await rm(folder, { recursive: true, force: true });
  }
}

void takePicture();
