import { Command, InvalidArgumentError, Option } from 'commander';
import { MEMORY_LIMIT_MIB } from './figures';
import { type FloodKind, FLOODS } from './floods';
import { type SicknessKind, SICKNESSES } from './sicknesses';

export interface Settings {
  readonly minutes: number;
  readonly seed: number;
  readonly periodSeconds: number;
  readonly floods: readonly FloodKind[];
  readonly sicknesses: readonly SicknessKind[];
  readonly volumes: boolean;
}

const atLeast =
  (least: number) =>
  (text: string): number => {
    if (/^\d{1,9}$/.test(text) && Number(text) >= least) return Number(text);
    throw new InvalidArgumentError(`Use a whole number of at least ${least}.`);
  };

function kindsOption(name: string, all: readonly string[]): Option {
  const parse = (text: string): readonly string[] => {
    const kinds = text === 'none' ? [] : text.split(',');
    if (kinds.every((kind) => all.includes(kind))) return kinds;
    throw new InvalidArgumentError(`Use none, or some of ${all.join()}.`);
  };
  return new Option(`--${name} <kinds>`, `kinds of ${name}, or none`)
    .argParser(parse)
    .default(all, all.join());
}

/** Reads the command line. Exits with code 2 if it is invalid. */
export function readSettings(): Settings {
  return new Command('npm run soak --')
    .option('--minutes <number>', 'duration of the load', atLeast(1), 60)
    .option('--seed <number>', 'decides the load and the faults', atLeast(0), 1)
    .option('--period-seconds <number>', 'each period has a kill, a flood and a sick node', atLeast(10), 180)
    .addOption(kindsOption('floods', Object.keys(FLOODS)))
    .addOption(kindsOption('sicknesses', Object.keys(SICKNESSES)))
    .option('--no-volumes', 'use plain folders instead of small volumes, which need root')
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
    .parse()
    .opts<Settings>();
}

/** The retention of the history, and the time between two scheduled snapshots. */
export const retentionSeconds = ({ periodSeconds }: Settings): number => Math.ceil((2 / 3) * periodSeconds);

/** The nodes keep history, snapshots and backups so briefly that all of them are deleted many times during a run. */
export function nodeEnvironment(settings: Settings, backups: string): Record<string, string> {
  const periods = (count: number): string => `${Math.ceil(count * settings.periodSeconds)}`;
  return {
    MEMORY_LIMIT_BYTES: `${MEMORY_LIMIT_MIB * 2 ** 20}`,
    NODE_OPTIONS: `--max-old-space-size=${MEMORY_LIMIT_MIB / 2}`,
    // The product's defaults, which the launcher changes.
    RAFT_GROUPS: '3',
    BALANCER: 'all',
    HISTORY_RETENTION_SECONDS: `${retentionSeconds(settings)}`,
    // The most that a node accepts. The soak sets the pace of the rounds itself: see receipts.ts.
    ERASURE_ROUNDS_PER_DAY: '86400',
    WAL_SEGMENT_BYTES: `${16 * 2 ** 20}`,
    // On a volume, the default limits the log to a tenth of it.
    ...(!settings.volumes && { WAL_RETENTION_BYTES: `${128 * 2 ** 20}` }),
    SNAPSHOT_INTERVAL: `${retentionSeconds(settings)}`,
    SNAPSHOT_KEEP: '2',
    BACKUP_TARGETS: `local=${backups}`,
    BACKUP_INTERVAL: periods(1 / 18),
    BACKUP_RETENTION_SECONDS: periods(1),
  };
}
