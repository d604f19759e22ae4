// Runs an agent of conversations/ with its real framework, and reads its conversation in the console.
import { existsSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import path from 'node:path';
import { installedChromium, launchChromium } from '../browser/chromium';
import { ConsolePage } from '../browser/console-page';
import type { Scratch } from '../launcher/scratch';
import type { Project } from './project';
import { withScriptedModel } from './scripted-model';

/**
 * Defines the test for an adapter that has such an agent. Asked "Where is order 4211?", it calls `look_up_order`, and then
 * stops at `refund`, which needs an approval. It uses the namespace that is named like the adapter.
 */
export function testConversation(
  scratch: Scratch,
  adapter: string,
  extension: 'py' | 'mjs',
  installed: () => readonly [project: Project, interpreter: string],
): void {
  const agent = path.join(__dirname, `conversations/${adapter}.agent.${extension}`);
  if (!existsSync(agent)) return;
  if (!installedChromium())
    return test.skip('left out: the console, because Chromium is not installed', () => undefined);
  test('a conversation in the console', async () => {
    const [project, interpreter] = installed();
    const server = await scratch.start({ dataDir: await scratch.folder() });
    const environment = { AGENTSTATE_ENDPOINT: server.url, HOME: await scratch.folder() };
    // Node finds packages from the folder of the program.
    const program = project.path(path.basename(agent));
    await copyFile(agent, program);
    await withScriptedModel(
      async (model) => void (await project.run(interpreter, [program], { ...environment, ...model })),
    );
    const browser = await launchChromium();
    try {
      const ui = await ConsolePage.open(browser, server.url);
      await expectApproval(ui, adapter);
      if (adapter === 'langgraph') await expectSteps(ui, extension === 'py' ? 'Python' : 'TypeScript');
      expect(ui.errors).toEqual([]);
    } finally {
      await Promise.all([browser.close(), server.kill()]);
    }
  });
}

async function expectApproval(ui: ConsolePage, namespace: string): Promise<void> {
  await ui.click('link', namespace);
  await ui.page.getByRole('row').filter({ hasText: 'Waiting for input' }).first().getByRole('link').click();
  const chat = ui.named('Messages');
  await ui.shows('Where is order 4211?', chat.getByRole('article', { name: 'User' }));
  await ui.shows(/^lost$/, chat.locator('strong'));
  await ui.shows(/look_up_order.*lost in transit/, chat.locator('summary'));
  await ui.shows(/refund/i, ui.named('Question'));
  await chat.locator('summary').filter({ hasText: 'look_up_order' }).click();
  await ui.shows(/Arguments.*4211.*Result.*lost in transit/, chat);
  await ui.expectAccessible();
}

async function expectSteps(ui: ConsolePage, language: string): Promise<void> {
  const [chat, steps] = [ui.named('Messages'), ui.named('Steps')];
  await ui.shows('636 in · 38 out tokens', chat);
  await ui.shows(/Nextrefund3agentmessages[\d.]+ m?s2look_up_order.*1agent.*0Start.*-1Input/, steps);
  const code = new RegExp(`here${language}.*import.*"thread_id": "order-4211".*Command.*resume`, 's');
  await ui.shows(code, ui.named('Continue from here'));
  await steps.getByRole('link', { name: /^1 agent/ }).click();
  await ui.shows(/look_up_order.*No result yet/, chat);
  await ui.shows(/messages\[1\].*Let me check/, ui.named('Changes in this step'));
  await ui.shows(/"checkpoint_id": "[\da-f-]{36}"/, ui.named('Continue from here'));
  await steps.getByRole('link', { name: 'Subgraph look_up_order' }).first().click();
  await ui.shows('1ask_carrier', steps);

  await ui.click('link', 'order-4187');
  await ui.shows('Your refund is on its way.', chat);
  await ui.shows('Update', steps);
  await steps
    .getByRole('link', { name: /^5 agent/ })
    .last()
    .click();
  await ui.shows("I can't refund this order.", chat);
  await ui.click('link', 'order-4102');
  await ui.shows('the carrier did not respond', ui.named('Error'));
  await ui.click('link', 'delta-channel');
  await ui.shows(/Where is order 4050.*lost in transit.*I will refund it.*for order 4050/s, chat);
  await ui.click('link', 'encrypted');
  await ui.shows('only the application has the key');
  expect(await ui.page.innerText('body')).not.toContain('3977');
}
