import {
  DISK_BUGS,
  LEASE_BUGS,
  SIMULATED_BUGS,
  type SimulatedBug,
  TENANT_BUGS,
  TRIGGER_BUGS,
} from './planted-bugs';

export interface RunArguments {
  readonly seeds: number;
  readonly firstSeed: number;
  readonly steps: number;
  /** No seed starts after this many seconds. */
  readonly seconds: number;
  readonly bug: SimulatedBug | undefined;
  readonly distant: boolean;
  readonly fullDisks: boolean;
  readonly tenants: boolean;
  readonly triggers: boolean;
}

const STEPS_DEFAULT = 20_000;

export const USAGE = `usage: npm run sim -- [--seeds N] [--seed S] [--steps K] [--seconds T] [--distant | --full-disks | --tenants | --triggers] [--bug NAME]

  --seeds N     number of seeds to run (default 1)
  --seed S      first seed (default 1)
  --steps K     events with faults in each run (default ${STEPS_DEFAULT})
  --seconds T   start no seed after T seconds, and report the others as skipped
  --distant     regions are far apart: leaders follow their callers and serve reads under leases
  --full-disks  copies start on disks of random fullness; a run ends when they are done, whatever --steps is
  --tenants     the pin of a prefix changes, while its tenants write, rewind and are removed
  --triggers    messages and triggers, while their namespace is moved, forked, rewound and limited
  --bug NAME    plant a bug, to check that the simulator finds it: ${SIMULATED_BUGS.join(', ')}
`;

/** Returns `undefined` if the arguments are invalid. */
export function parseRunArguments(all: readonly string[]): RunArguments | undefined {
  const args = all.filter((arg) => !['--distant', '--full-disks', '--tenants', '--triggers'].includes(arg));
  const values = new Map<string, string>();
  for (let at = 0; at < args.length; at += 2) {
    const [name, value] = [args[at], args[at + 1]];
    if (name === undefined || value === undefined || !/^--(seeds|seed|steps|seconds|bug)$/.test(name))
      return undefined;
    values.set(name, value);
  }
  const number = (name: string, preset: number): number => Number(values.get(name) ?? preset);
  const [seeds, firstSeed, steps, seconds] = [
    number('--seeds', 1),
    number('--seed', 1),
    number('--steps', STEPS_DEFAULT),
    number('--seconds', Number.MAX_SAFE_INTEGER),
  ];
  const bug = SIMULATED_BUGS.find((known) => known === values.get('--bug'));
  const isSound = [seeds, firstSeed, steps, seconds].every(
    (value) => Number.isSafeInteger(value) && value >= 1,
  );
  if (!isSound || (values.has('--bug') && bug === undefined)) return undefined;
  const distant = all.includes('--distant') || LEASE_BUGS.some((one) => one === bug);
  const fullDisks = all.includes('--full-disks') || DISK_BUGS.some((one) => one === bug);
  const tenants = all.includes('--tenants') || TENANT_BUGS.some((known) => known === bug);
  const triggers = all.includes('--triggers') || TRIGGER_BUGS.some((known) => known === bug);
  if ([distant, fullDisks, tenants, triggers].filter(Boolean).length > 1) return undefined;
  return { seeds, firstSeed, steps, seconds, bug, distant, fullDisks, tenants, triggers };
}
