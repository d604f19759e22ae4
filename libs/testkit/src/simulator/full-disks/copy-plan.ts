import type { SeededStream } from '../random';
import type { Copy, CopyContext } from './copy';
import { erasure, fork, indexBuild, merge, moveByPin, moveByPlacement, snapshot } from './data-copies';
import { catchUp, moreShards, replacement } from './replica-copies';

const DATA_COPIES = { moveByPin, moveByPlacement, fork, merge, erasure, snapshot, indexBuild };
/** Each of these takes nodes down, so a run has at most one. */
const REPLICA_COPIES = { catchUp, replacement, moreShards };

export type CopyKind = keyof typeof DATA_COPIES | keyof typeof REPLICA_COPIES;

export const COPIES: Readonly<Record<CopyKind, (context: CopyContext) => Copy>> = {
  ...DATA_COPIES,
  ...REPLICA_COPIES,
};

export interface CopyPlan {
  /** In the order of their preparation. */
  readonly kinds: readonly CopyKind[];
  /** Whether another program fills the disks during the only copy, and the operator cancels that. */
  readonly isInterrupted: boolean;
}

const kindsOf = (copies: object): readonly CopyKind[] => Object.keys(copies) as CopyKind[];

const LONE_PLANS: readonly CopyPlan[] = [
  ...kindsOf(COPIES).map((kind) => ({ kinds: [kind], isInterrupted: false })),
  { kinds: ['moveByPlacement'], isInterrupted: true },
  { kinds: ['indexBuild'], isInterrupted: true },
];

/** Odd seeds take turns through the plans with one copy. Even seeds start several copies at once. */
export function planOf(seed: number, random: SeededStream): CopyPlan {
  if (seed % 2 === 1) return LONE_PLANS[((seed - 1) / 2) % LONE_PLANS.length] as CopyPlan;
  const kinds = new Set<CopyKind>();
  const count = 2 + random.below(3);
  while (kinds.size < count) kinds.add(random.pick(kindsOf(DATA_COPIES)));
  if (random.chance(0.5)) kinds.add(random.pick(kindsOf(REPLICA_COPIES)));
  return { kinds: [...kinds], isInterrupted: false };
}
