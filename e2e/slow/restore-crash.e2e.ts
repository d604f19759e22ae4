import { Scratch } from '../../tools/launcher/scratch';
import { CutOffRestores } from '../launcher/restores/cut-off-restore';

const AT_A_TIME = 2;
const DEADLINE_MS = 1_200_000;

/**
 * Goal: a node starts after a restore was killed at any point, as the old node or as the restored one. Method: the real
 * program, killed before each of its disk operations.
 */
describe('a restore that is killed', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  test(
    'before every disk operation',
    async () => {
      const restores = await CutOffRestores.prepare(scratch);
      const seen: string[] = [];
      let next = 0;
      const worker = async (): Promise<void> => {
        for (let at = next++; at < restores.operations; at = next++) {
          seen[at] = await restores.atOperation(at).catch((cause: unknown) => {
            throw new Error(`killed before operation ${at} of ${restores.operations}`, { cause });
          });
        }
      };
      await Promise.all(Array.from({ length: AT_A_TIME }, worker));
      // The old node remains up to some operation; from then on, the restored one does.
      expect(seen).toEqual(seen.toSorted().toReversed());
      expect(new Set(seen)).toEqual(new Set(['before', 'after']));
    },
    DEADLINE_MS,
  );
});
