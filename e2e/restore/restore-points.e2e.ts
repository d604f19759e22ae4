import { seededRandom, type SimRandom } from '#testkit';
import { Scratch } from '../../tools/launcher/scratch';
import { Cluster } from '../launcher/cluster';
import { RestoreModel, type Action } from '../launcher/restores/restore-model';

/** For example RESTORE_SEEDS=3,4,5. An odd seed runs a single node, an even one two regions. */
const SEEDS = (process.env['RESTORE_SEEDS'] ?? '1').split(',').map(Number);
/** Number of moments that are restored from the backups in the end; each takes about a second. */
const RESTORES = Number(process.env['RESTORE_MOMENTS'] ?? 4);

const EVERYWHERE: readonly Action[] = [
  'snapshot',
  'fork',
  'merge',
  'move',
  'erase',
  'pin',
  'pinUnused',
  'reshard',
];
const SINGLE_NODE: readonly Action[] = [...EVERYWHERE, 'reshard', 'restore'];
/** A second pin would wait up to a minute for its snapshot. */
const TWO_REGIONS: readonly Action[] = [...EVERYWHERE, 'backup', 'crash'];

function shuffled(actions: readonly Action[], random: SimRandom): readonly Action[] {
  const left = [...actions];
  return actions.flatMap(() => left.splice(random(left.length), 1));
}

/**
 * Goal: no request takes a restore point from another namespace. Every named snapshot, and every moment that was
 * reported as backed up, restores to the state recorded at its time, apart from erased and pinned data.
 *
 * Method: real nodes get each kind of request in a random order, with writes in between. The seed fixes the requests;
 * their timing relative to the uploads varies.
 */
describe('restore points', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  test.each(SEEDS)('survive random combinations of features (RESTORE_SEEDS=%i)', async (seed) => {
    const random = seededRandom(seed);
    const [regions, actions] = seed % 2 === 1 ? [['eu'], SINGLE_NODE] : [['eu', 'us'], TWO_REGIONS];
    const targets = new Map<string, string>();
    for (const region of regions) targets.set(region, await scratch.folder());
    const environment = {
      ...{ RAFT_GROUPS: '2', BALANCER: 'off', ERASURE_ROUNDS_PER_DAY: '86400', BACKUP_INTERVAL: '1' },
      BACKUP_TARGETS: [...targets].map((target) => target.join('=')).join(),
    };
    await Cluster.with({ nodes: regions.length, regions, environment }, async (cluster) => {
      await cluster.ready();
      const model = new RestoreModel(cluster, random, scratch, targets);
      try {
        await model.begin();
        for (const action of shuffled(actions, random)) {
          await model.run('write');
          await model.run(action);
        }
        await model.check(RESTORES);
      } catch (cause) {
        const requests = model.journal.join('\n');
        throw new Error(`RESTORE_SEEDS=${seed}: ${(cause as Error).message}\n${requests}`, { cause });
      }
    });
  });
});
