// Takes docs/images/conversations.png after runs of LangGraph with a scripted model. See apps/console/README.md.
import { execFileSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { ServerProcess } from '../launcher/server-process';
import { launchChromium } from './chromium';

const ROOT = path.join(__dirname, '../../..');

async function takePicture(): Promise<void> {
  const browser = await launchChromium();
  const folder = await mkdtemp(path.join(os.tmpdir(), 'docs-'));
  const server = await ServerProcess.start({ dataDir: folder });
  try {
    execFileSync('python3', [path.join(ROOT, 'tools/adapters/conversations/langgraph.agent.py')], {
      env: { ...process.env, AGENTSTATE_ENDPOINT: server.url },
    });
    const page = await browser.newPage({
      viewport: { width: 1_360, height: 720 },
      deviceScaleFactor: 1.5,
      colorScheme: 'dark',
    });
    await page.goto(`${server.url}/ui#/conversations?ns=langgraph`);
    await page.getByRole('link', { name: 'order-4211' }).click();
    await page.getByLabel('Question').waitFor();
    await page.mouse.move(0, 0);
    await page.screenshot({ path: path.join(ROOT, 'docs/images/conversations.png'), animations: 'disabled' });
  } finally {
    await Promise.all([browser.close(), server.kill()]);
    await rm(folder, { recursive: true, force: true });
  }
}

void takePicture();
