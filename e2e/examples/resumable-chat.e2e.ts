import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp } from 'node:fs/promises';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { installedChromium } from '../../tools/browser/chromium';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import { Browser } from '../runtimes/browser';

const ROOT = path.join(__dirname, '../..');
const INSTALL = ['install', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
const ANSWER = /^An answer consists of tokens.* continues where it was\.$/s;

/** Goal: the example works as its README describes. Method: use its page, reload it, and kill the node that leads. */
describe('the resumable chat', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());
  const chromium = installedChromium();

  (chromium ? test : test.skip)(
    'continues an answer after a reload and the death of the leader',
    async () => {
      const folder = await scratch.folder();
      const example = path.join(folder, 'examples/resumable-chat');
      await cp(path.join(ROOT, 'examples/resumable-chat'), example, {
        recursive: true,
        filter: (file) => !file.endsWith('node_modules'),
      });
      await cp(path.join(ROOT, 'sdks/typescript/client'), path.join(folder, 'sdks/typescript/client'), {
        recursive: true,
      });
      await promisify(execFile)('npm', INSTALL, { cwd: example });
      await Cluster.with({ nodes: 3 }, async (cluster) => {
        await cluster.ready();
        const server = spawn(process.execPath, ['server.mjs'], {
          cwd: example,
          env: {
            ...process.env,
            ...{ PORT: '0', TOKEN_MS: '300' },
            AGENTSTATE_ENDPOINT: cluster.nodes.map(({ url }) => url).join(','),
          },
          stdio: ['ignore', 'pipe', 'inherit'],
        });
        cluster.atEnd(() => void server.kill());
        const [line] = (await once(createInterface({ input: server.stdout }), 'line')) as [string];
        const browser = await Browser.open(chromium ?? '', path.join(folder, 'profile'), line.slice(5));
        cluster.atEnd(() => browser.close());
        const textOf = (role: string): Promise<string> =>
          browser.evaluate<string>(`document.querySelector('.${role}:last-of-type')?.textContent ?? ''`);

        await until('the page', () => browser.evaluate<boolean>(`document.querySelector('input') !== null`));
        await browser.type('How does this work?');
        await until('the first tokens', async () => (await textOf('assistant')).length > 20);
        await browser.reload();
        await until('the answer after the reload', async () => (await textOf('assistant')).length > 40);
        await (await cluster.leader()).kill();
        await until('the whole answer', async () => ANSWER.test(await textOf('assistant')));
        expect(await browser.evaluate(`document.querySelectorAll('p').length`)).toBe(2);
        expect(await browser.evaluate(`document.querySelector('.user').textContent`)).toBe(
          'How does this work?',
        );
      });
    },
    300_000,
  );
});
