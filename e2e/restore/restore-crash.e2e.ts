import { seededRandom } from '#testkit';
import { Scratch } from '../../tools/launcher/scratch';
import { CutOffRestores } from '../launcher/restores/cut-off-restore';

const SEED = Number(process.env['RESTORE_CRASH_SEED'] ?? 20261127);
const MOMENTS = 8;
const MAX_DELAY_MS = 20;

/**
 * Goal: a killed restore leaves either the old node or the restored one. That node starts with all acknowledged data.
 * Method: the real program, killed at random times between its first and its last disk operation. A restore that ends
 * without the kill fails the test. e2e/slow kills it before every disk operation.
 */
describe('a restore that is killed', () => {
  const scratch = new Scratch();
  const random = seededRandom(SEED);
  let restores: CutOffRestores;
  beforeAll(async () => {
    restores = await CutOffRestores.prepare(scratch);
  });
  afterAll(() => scratch.clear());

  test(`at ${MOMENTS} random times`, async () => {
    for (let round = 0; round < MOMENTS; round++) {
      const [operation, ms] = [random(restores.operations), random(MAX_DELAY_MS)];
      await restores.afterOperation(operation, ms).catch((cause: unknown) => {
        const when = `${ms} ms after operation ${operation}`;
        throw new Error(`RESTORE_CRASH_SEED=${SEED}: killed ${when}: ${String(cause)}`, { cause });
      });
    }
  });

  test('leaves the old node at its first operation, and the restored one at its last', async () => {
    expect(await restores.atOperation(0)).toBe('before');
    expect(await restores.atOperation(restores.operations - 1)).toBe('after');
  });
});
