// Goal: a new signing key that reaches the nodes at different times fails no client. Method: each node has its own key file.
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { createSigner } from 'fast-jwt';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import { outcomeOf } from '../launcher/token-requests';

const KEY = randomBytes(32);
const READ = 'GET /v1/a/objects';
const mint = (kid: string): string =>
  createSigner({ key: KEY, kid, expiresIn: '1h' })({ ns: 'a', ops: ['GET'] });

const scratch = new Scratch();
afterAll(() => scratch.clear());

test('a node asks for a retry while only other nodes have a new key', async () => {
  const folder = await scratch.folder();
  const environment = { CAP_KEY_ACTIVE: randomBytes(32).toString('base64') };
  await Cluster.with({ nodes: 2, environment, isStartedByTest: true }, async (cluster) => {
    const [early, late] = [cluster.node('node-1'), cluster.node('node-2')];
    for (const { name } of cluster.nodes) await writeFile(`${folder}/${name}`, '');
    await Promise.all(
      cluster.nodes.map((node) => node.start({ CAP_KEY_NEXT_FILE: `${folder}/${node.name}` })),
    );
    const token = mint('next');
    const answers = (node: typeof late, outcome: string) =>
      until(`${outcome} from ${node.name}`, async () => (await outcomeOf(token, node, READ)) === outcome);
    expect(await outcomeOf(token, late, READ)).toBe('token_unknown_key');

    await writeFile(`${folder}/${early.name}`, KEY.toString('base64'));
    await answers(early, 'ok');
    await answers(late, 'not_ready');
    expect(await outcomeOf(mint('other'), late, READ)).toBe('token_unknown_key');

    await writeFile(`${folder}/${late.name}`, KEY.toString('base64'));
    await answers(late, 'ok');
    // A retired key is not expected again.
    await writeFile(`${folder}/${late.name}`, '');
    await answers(late, 'token_unknown_key');
  });
});
