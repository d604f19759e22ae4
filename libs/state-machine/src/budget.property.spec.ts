import type { Command, LogIndex, Term } from '#contracts';
import {
  COPY_NS,
  crowd,
  type CrowdedState,
  type EntryCost,
  HEAVY_USES,
  MeteredGroup,
  RUNS_NS,
  SeededStream,
  sha256,
  strandedRuns,
} from '#testkit';
import { ApplyBatch, NEWEST_RULES, stateDigest, withLabelRows } from './index';

/**
 * Goal: no command takes much more than its share of work, whatever the state is, and the work that it leaves is completed
 * by later commands. Method: every kind of command, in its heaviest uses, on a seeded state with large families, queues and
 * histories. The work is measured from the outside.
 */
const SEED = Number(process.env['PROPERTY_SEED'] ?? 1);
const MIB = 1_048_576;

jest.setTimeout(300_000);

const base = new MeteredGroup();
let crowded: CrowdedState;
beforeAll(() => {
  base.succeed({ kind: 'rules', version: NEWEST_RULES });
  crowded = crowd(base, new SeededStream(SEED));
});

function namedObjects(command: Command): number {
  if (command.kind === 'remove') return command.objects.length;
  if (command.kind !== 'runs' || command.action.type !== 'report') return 0;
  return command.action.reports.reduce((sum, { results }) => sum + results.length, 0);
}

/** These read rows without parsing them, which is sixteen times as cheap. */
const ONLY_READING = ['compact', 'trim', 'dropNamespace'];

function excessOf({ command, commandBytes, changes, readBytes, writtenBytes }: EntryCost): string[] {
  const mostReadBytes = ONLY_READING.includes(command.kind) ? 72 * MIB : 16 * MIB;
  return [
    changes > namedObjects(command) + 1_500 ? `${changes} changes` : '',
    readBytes > mostReadBytes ? `${readBytes} bytes read` : '',
    writtenBytes > 2 * commandBytes + 6 * MIB ? `${writtenBytes} bytes written` : '',
  ].flatMap((excess) => (excess ? `${command.kind}: ${excess}` : []));
}

/** Applies a log as a server does: in batches of random sizes, and with index rows that the host derives. */
function replayInBatches(group: MeteredGroup, log: readonly Uint8Array[], random: SeededStream): void {
  for (let at = 0; at < log.length;) {
    const stepBytes = random.pick([65_536, 8 * MIB]);
    const batch = new ApplyBatch(group.store, sha256, true, stepBytes);
    do batch.apply((batch.appliedIndex + 1) as LogIndex, 1 as Term, log[at++]!);
    while (at < log.length && batch.workBytes < stepBytes);
    group.store.write(withLabelRows(batch.finish()));
  }
}

const USES = Object.entries(HEAVY_USES).flatMap(([kind, uses]) =>
  Object.entries(uses).map(([name, use]) => ({ kind, name, use })),
);

describe(`with seed ${SEED}`, () => {
  it('building the state keeps the budget', () => {
    expect(base.costs.flatMap(excessOf)).toEqual([]);
  });

  it.each(USES)('$kind, $name: keeps the budget, and strands nothing', ({ kind, name, use }) => {
    const group = base.copy();
    use(group, structuredClone(crowded));
    group.expireDue();
    expect(group.costs.map(({ command }) => command.kind)).toContain(kind);
    expect(group.costs.flatMap(excessOf)).toEqual([]);
    expect([RUNS_NS, COPY_NS].flatMap((ns) => strandedRuns(group, ns)).slice(0, 3)).toEqual([]);
    if (group.costs.length < 3) return;
    // The budget ends a command at the same place on every replica.
    const replica = base.copy();
    replayInBatches(replica, group.log, new SeededStream(SEED).fork(name));
    expect(stateDigest(replica.store, sha256)).toBe(stateDigest(group.store, sha256));
  });
});
