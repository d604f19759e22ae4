import { seededRandom } from '#testkit';
import { Scratch } from '../tools/launcher/scratch';
import { CutOffRestores } from './launcher/cut-off-restore';

const SEED = Number(process.env['RESTORE_CRASH_SEED'] ?? 20261127);
/** e2e/slow tests every operation. */
const OPERATIONS = 16;
const MOMENTS = 8;

/**
 * Goal: a killed restore leaves either the old node or the restored one. That node starts with all acknowledged data.
 * Method: the real program, killed before disk operations and at random times.
 */
describe('a restore that is killed', () => {
  const scratch = new Scratch();
  const random = seededRandom(SEED);
  let restores: CutOffRestores;
  beforeAll(async () => {
    restores = await CutOffRestores.prepare(scratch);
  });
  afterAll(() => scratch.clear());

  const withSeed = async (
    when: string,
    outcome: Promise<'before' | 'after'>,
  ): Promise<'before' | 'after'> => {
    return outcome.catch((cause: unknown) => {
      throw new Error(`RESTORE_CRASH_SEED=${SEED}: killed ${when}: ${String(cause)}`, { cause });
    });
  };

  test(`before ${OPERATIONS} of its disk operations`, async () => {
    const seen: string[] = [];
    for (let round = 0; round < OPERATIONS; round++) {
      // Picks one operation from each section, so that the beginning, the switch and the end are always covered.
      const sectionLength = restores.operations / OPERATIONS;
      const at = Math.floor(round * sectionLength + random(Math.floor(sectionLength)));
      seen.push(await withSeed(`before operation ${at} of ${restores.operations}`, restores.atOperation(at)));
    }
    // The old node remains up to some operation; from then on, the restored one does.
    expect(seen).toEqual(seen.toSorted().toReversed());
    expect(new Set(seen)).toEqual(new Set(['before', 'after']));
  });

  test(`at ${MOMENTS} random times`, async () => {
    for (let round = 0; round < MOMENTS; round++) {
      const ms = random(Math.ceil(restores.wholeMs));
      await withSeed(`after ${ms} ms`, restores.afterMs(ms));
    }
  });
});
