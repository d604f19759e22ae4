import { seededRandom } from '#testkit';
import { Scratch } from '../../tools/launcher/scratch';
import { CutOffRestores } from '../launcher/cut-off-restore';

const SEED = Number(process.env['RESTORE_CRASH_SEED'] ?? 20261127);
const MOMENTS = 8;

/**
 * Goal: a killed restore leaves either the old node or the restored one. That node starts with all acknowledged data.
 * Method: the real program, killed at random times. e2e/slow kills it before every disk operation.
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

  test(`at ${MOMENTS} random times`, async () => {
    for (let round = 0; round < MOMENTS; round++) {
      const ms = random(Math.ceil(restores.wholeMs));
      await withSeed(`after ${ms} ms`, restores.afterMs(ms));
    }
  });
});
