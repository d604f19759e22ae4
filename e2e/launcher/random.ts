import { seededRandom } from '#testkit';

/** Decides the choices of a test, but not the order in which concurrent clients draw them. */
export const SEED = Number(process.env['SEED'] ?? 1);

const below = seededRandom(SEED);

/** Like `Math.random`, but from the seed. */
export const random = (): number => below(2 ** 32) / 2 ** 32;
