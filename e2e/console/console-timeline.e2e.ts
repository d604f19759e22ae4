import { Client, type RunHandler } from '#client';
import { installedChromium, launchChromium } from '../../tools/browser/chromium';
import { ConsolePage } from '../../tools/browser/console-page';
import { Scratch } from '../../tools/launcher/scratch';
import { whileServing } from '../launcher/served-run';

const NS = 'support';
const scratch = new Scratch();
afterAll(() => scratch.clear());

/** Goal: an operator gets from the list of runs to the reasons why one was slow. Method: Chromium, one node and a worker. */
async function explainsRun(): Promise<void> {
  const { url } = await scratch.start({ dataDir: await scratch.folder() });
  const runs = new Client(url).runs(NS);
  const outages = [new Error('<b>429</b> from the model')];
  const handler: RunHandler = async (run) => {
    if (run.input === 'sources') return 'found';
    if (outages.length > 0) throw outages.pop()!;
    await run.once('classify', () => 'refund');
    await run.call('research', 'sources');
    await run.receive!('steer');
    return run.sleep('pause', 0.2);
  };
  await runs.send('mail', 'Refund my kettle', { id: 'slow-run' });
  await runs.send('mail', 'It is red', { id: 'hint', ifBusy: 'join' });
  await whileServing(runs, handler, { onError: () => undefined }, () => runs.wait('slow-run'));

  const browser = await launchChromium();
  try {
    const ui = await ConsolePage.open(browser, url);
    await ui.go(`runs?q=${NS}`);
    const row = ui.page.getByRole('row').filter({ hasText: 'mailslow-run' });
    await ui.shows(/Done[\d.]+ m?s/, row);
    await row.getByRole('link').click();
    const timeline = ui.named('Timeline of run slow-run');
    await ui.shows(
      /^Queue no free worker.*Attempt 1.*<b>429<\/b> from the model.*Backoff.*Attempt 2/,
      timeline,
    );
    await ui.shows(/Effect classify.*Child research.*Receive steer.*Sleep pause/, timeline);
    await timeline.getByRole('link', { name: 'Message run hint' }).waitFor();
    await ui.expectAccessible();
    await timeline.getByRole('link', { name: /^Child run/ }).click();
    await ui.shows(/Called by mail/);
    expect(ui.errors).toEqual([]);
  } finally {
    await browser.close();
  }
}

if (installedChromium() === undefined)
  test.skip('left out: the console, because Chromium is not installed', () => undefined);
else test('the console explains a slow run', explainsRun);
