// Takes docs/images/support-chat.png. Start examples/support-chat without a key, and pass its address.
import path from 'node:path';
import { launchChromium } from './chromium';

const ROOT = path.join(__dirname, '../../..');

async function takePicture(url = 'http://127.0.0.1:3000'): Promise<void> {
  const browser = await launchChromium();
  try {
    const page = await browser.newPage({
      viewport: { width: 1_180, height: 560 },
      deviceScaleFactor: 1.25,
      colorScheme: 'dark',
    });
    await page.goto(url);
    await page.getByRole('button', { name: /descale/ }).click();
    await page.getByText('once a month').last().waitFor();
    await page.getByRole('link', { name: 'New chat' }).click();
    await page.getByRole('button', { name: /refund/ }).click();
    await page.getByText('Your kettle is').waitFor();
    await page.getByRole('button', { name: 'Kill the worker' }).click();
    await page.getByRole('button', { name: 'Approve' }).waitFor();
    await page.getByRole('button', { name: 'Stop' }).waitFor({ state: 'detached' });
    await page.mouse.move(0, 0);
    await page.screenshot({ path: path.join(ROOT, 'docs/images/support-chat.png') });
  } finally {
    await browser.close();
  }
}

void takePicture(process.argv[2]);
