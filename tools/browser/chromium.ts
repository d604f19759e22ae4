import { spawnSync } from 'node:child_process';
import type { Browser } from 'playwright-core';

const PROGRAMS = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'];

/** Returns the path of an installed Chromium; `undefined` when there is none. */
export const installedChromium = (): string | undefined =>
  PROGRAMS.map((name) =>
    spawnSync(`command -v ${name}`, { shell: true, encoding: 'utf8' }).stdout.trim(),
  ).find((program) => program !== '' && spawnSync(program, ['--version']).status === 0);

/** Starts the installed Chromium, so Playwright downloads no browser. */
export async function launchChromium(): Promise<Browser> {
  const executablePath = installedChromium();
  if (!executablePath) throw new Error('Chromium was not found; install chromium-headless-shell');
  const { chromium } = await import('playwright-core');
  return chromium.launch({ executablePath, args: ['--disable-gpu'] });
}
