import type { Browser, Locator, Page } from 'playwright-core';
import { until } from '../launcher/until';
import { expectAccessible } from './accessibility';

/** A browser tab with the console. Elements are found by their roles and names, as users find them. */
export class ConsolePage {
  /** Uncaught errors and violations of the Content-Security-Policy. */
  readonly errors: string[] = [];

  private constructor(
    readonly page: Page,
    private readonly url: string,
  ) {
    page.on('pageerror', (error) => this.errors.push(error.message));
    page.on('console', (message) => {
      if (/Content.Security.Policy|Trusted/.test(message.text())) this.errors.push(message.text());
    });
  }

  static async open(browser: Browser, url: string): Promise<ConsolePage> {
    const opened = new ConsolePage(await browser.newPage({ reducedMotion: 'reduce' }), url);
    opened.page.setDefaultTimeout(60_000);
    await opened.page.goto(`${url}/ui`);
    return opened;
  }

  async go(route: string): Promise<void> {
    await this.page.goto(`${this.url}/ui#/${route}`);
  }

  /** Fills a field and presses Enter. */
  async enter(label: string, text: string): Promise<void> {
    await this.named(label).fill(text);
    await this.named(label).press('Enter');
  }

  named(label: string): Locator {
    return this.page.getByLabel(label, { exact: true });
  }

  click(role: 'button' | 'link', name: string): Promise<void> {
    return this.page.getByRole(role, { name, exact: true }).click();
  }

  /** Waits until an element contains a text. */
  async shows(text: string | RegExp, within: Locator = this.page.locator('body')): Promise<void> {
    await within
      .filter({ hasText: text })
      .first()
      .waitFor()
      .catch(async (cause: unknown) => {
        throw new Error(`missing ${text} in:\n${(await this.page.innerText('body')).slice(0, 1_500)}`, {
          cause,
        });
      });
  }

  /** Waits until the table has exactly these ids. */
  async lists(...ids: string[]): Promise<void> {
    const links = this.page.locator('td a');
    await until(`the rows ${ids.join()}`, async () => (await links.allTextContents()).join() === ids.join());
  }

  expectAccessible(): Promise<void> {
    return expectAccessible(this.page);
  }
}
