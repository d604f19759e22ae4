import { readFileSync } from 'node:fs';
import type { Page } from 'playwright-core';

const AXE = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');
const WCAG_AA = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa'];
const APPEARANCES = [
  { colorScheme: 'dark', width: 375 },
  { colorScheme: 'light', width: 1_280 },
] as const;

/** Checks WCAG 2.1 AA and the width of the page: dark on a phone, and light on a laptop. */
export async function expectAccessible(page: Page): Promise<void> {
  if (await page.evaluate('!window.axe')) await page.evaluate(AXE);
  for (const { colorScheme, width } of APPEARANCES) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 720 });
    const violations = await page.evaluate(`axe.run({ runOnly: ${JSON.stringify(WCAG_AA)}, preload: false })
        .then(({ violations }) => violations.map(({ nodes }) => nodes[0].failureSummary + nodes[0].html))`);
    expect(violations).toEqual([]);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
  }
}
