import { installedChromium, launchChromium } from '../../tools/browser/chromium';
import { ConsolePage } from '../../tools/browser/console-page';
import { Scratch } from '../../tools/launcher/scratch';
import { entity, McpClient } from '../launcher/mcp-clients';

const MARKUP = '<img src=x onerror=alert(1)> **bold**';
const scratch = new Scratch();
afterAll(() => scratch.clear());

if (installedChromium() === undefined)
  test.skip('left out: the view of a memory, because Chromium is not installed', () => undefined);
else test('the console shows an MCP memory, and follows its changes', showsMemory);

/** Goal: a user finds the knowledge of their agents. Method: Chromium, while the official MCP client writes. */
async function showsMemory(): Promise<void> {
  const { url } = await scratch.start({ dataDir: await scratch.folder() });
  const mcp = await McpClient.connect(url, { ns: 'memory' });
  const notes = Array.from({ length: 120 }, (_, at) => entity(`note ${at}`, `fact ${at}`));
  const ada = entity('Ada', 'likes tea', ...notes.map(({ name }) => `wrote ${name}`));
  await mcp.call('create_entities', { entities: [ada, entity('Zürich', MARKUP), ...notes] });
  await mcp.call('create_relations', {
    relations: [{ from: 'Ada', to: 'Zürich', relationType: 'lives_in' }],
  });
  const browser = await launchChromium();
  try {
    const ui = await ConsolePage.open(browser, url);
    await ui.click('link', 'memory');
    await ui.shows('Entities 122');
    await ui.shows('fact 10');
    expect(await ui.named('Entities').locator('tbody tr').count()).toBe(50);
    await ui.expectAccessible();

    await ui.enter('Filter', 'teas');
    await ui.lists('Ada');
    await ui.click('link', 'Ada');
    await ui.click('button', 'Show earlier observations');
    await ui.shows('likes tea', ui.named('Observations'));
    await mcp.call('add_observations', { observations: [{ entityName: 'Ada', contents: ['plays chess'] }] });
    await ui.shows('plays chess', ui.named('Observations'));

    await ui.click('link', 'Zürich');
    await ui.shows(MARKUP, ui.named('Observations'));
    await ui.shows('Adalives_inZürich', ui.named('Incoming relations'));
    await ui.expectAccessible();
    await mcp.call('delete_entities', { entityNames: ['Zürich'] });
    await ui.shows('This entity does not exist.');

    await mcp.call('create_relations', { relations: [{ from: 'Ada', to: 'note 7', relationType: 'wrote' }] });
    await ui.go('memory?ns=memory&group=relations');
    await ui.lists('Ada', 'note 7');
    expect(ui.errors).toEqual([]);
  } finally {
    await browser.close();
  }
}
