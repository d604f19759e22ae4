import { StateError } from '#contracts';
import { SimClock, SimJobs } from '#testkit';
import type { SnapshotRecord } from './archive';
import { SnapshotSchedule } from './snapshot-schedule';

const INTERVAL_MS = 3_600_000;
const STEP_MS = 1_000;
const FIRST_AFTER_MS = 600_000;

/** Goal: snapshots are taken at their interval, by one node, and not too often. Method: steps in simulated time. */
class Scheduled {
  readonly clock = new SimClock();
  readonly records: {
    snapshotId: string;
    createdMs: number;
    parts: { revision?: number }[];
    missing?: number[];
  }[] = [];
  readonly jobs = new SimJobs(this.clock);
  readonly errors = this.jobs.warnings;
  isResponsible = true;
  hasChanged = true;
  outgrown = 0;
  isAwaited = false;
  haveRecovered = false;
  purges = ['first'];
  taken = 0;
  failure: Error | undefined;

  constructor(intervalMs = INTERVAL_MS) {
    const { clock, records, jobs } = this;
    new SnapshotSchedule({
      clock,
      jobs,
      nowMs: () => clock.wallMs(),
      intervalMs,
      records: () => records as unknown as readonly SnapshotRecord[],
      hasChanged: () => this.hasChanged,
      logOutgrown: () => this.outgrown,
      wouldFreeDisk: () => false,
      lacksRoom: () => false,
      isExposed: () => false,
      haveRecovered: () => Promise.resolve(this.haveRecovered),
      purges: () => this.purges,
      isAwaited: () => Promise.resolve(this.isAwaited),
      isResponsible: () => this.isResponsible,
      take: () => this.take(),
    });
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      this.clock.advance(STEP_MS);
      this.jobs.tick();
      // The work of a step ends within it.
      for (let turn = 0; turn < 10; turn++) await Promise.resolve();
    }
  }

  private take(): Promise<void> {
    this.taken++;
    if (this.failure !== undefined) return Promise.reject(this.failure);
    this.records.push({ snapshotId: 'auto-1', parts: [], createdMs: this.clock.wallMs() });
    this.outgrown = 0;
    return Promise.resolve();
  }
}

test('the first is taken after ten minutes, and the next an interval after the newest', async () => {
  const scheduled = new Scheduled();
  await scheduled.pass(FIRST_AFTER_MS - STEP_MS);
  expect(scheduled.taken).toBe(0);
  await scheduled.pass(STEP_MS);
  expect(scheduled.taken).toBe(1);
  await scheduled.pass(INTERVAL_MS - STEP_MS);
  expect(scheduled.taken).toBe(1);
  await scheduled.pass(STEP_MS);
  expect(scheduled.taken).toBe(2);
});

test.each([
  ['one', 'has not', 1],
  ['none', 'has', 0],
])('after a recovery, another node takes %s if the responsible one %s taken one', async (_, __, expected) => {
  const scheduled = new Scheduled();
  scheduled.isResponsible = false;
  scheduled.records.push({ snapshotId: 'auto-0', createdMs: 0, parts: [], missing: [1] });
  await scheduled.pass(FIRST_AFTER_MS);
  scheduled.haveRecovered = true;
  await scheduled.pass(20_000);
  expect(scheduled.taken).toBe(0);
  if (expected === 0) scheduled.records.push({ snapshotId: 'auto-1', createdMs: 0, parts: [] });
  await scheduled.pass(FIRST_AFTER_MS);
  expect(scheduled.taken).toBe(expected);
});

test('an idle cluster takes no snapshot', async () => {
  const scheduled = new Scheduled();
  await scheduled.pass(FIRST_AFTER_MS);
  scheduled.hasChanged = false;
  await scheduled.pass(3 * INTERVAL_MS);
  expect(scheduled.taken).toBe(1);
  scheduled.hasChanged = true;
  await scheduled.pass(STEP_MS);
  expect(scheduled.taken).toBe(2);
});

test('a snapshot that an operator requested counts', async () => {
  const scheduled = new Scheduled();
  await scheduled.pass(INTERVAL_MS / 2);
  scheduled.records.push({ snapshotId: 'snap-1', parts: [], createdMs: scheduled.clock.wallMs() });
  await scheduled.pass(INTERVAL_MS - STEP_MS);
  expect(scheduled.taken).toBe(1);
  await scheduled.pass(STEP_MS);
  expect(scheduled.taken).toBe(2);
});

test('none is taken if another node is responsible, or without an interval', async () => {
  const scheduled = new Scheduled();
  scheduled.isResponsible = false;
  await scheduled.pass(FIRST_AFTER_MS);
  expect(scheduled.taken).toBe(0);
  scheduled.isResponsible = true;
  await scheduled.pass(STEP_MS);
  expect(scheduled.taken).toBe(1);
  const never = new Scheduled(0);
  await never.pass(FIRST_AFTER_MS);
  expect(never.taken).toBe(0);
});

test('after a failure it waits a minute, and it reports unexpected errors', async () => {
  const scheduled = new Scheduled();
  await scheduled.pass(FIRST_AFTER_MS - STEP_MS);
  scheduled.failure = new StateError('storage_full', 'no room');
  await scheduled.pass(60_000);
  expect([scheduled.taken, scheduled.errors.length]).toEqual([1, 0]);
  scheduled.failure = new Error('broken');
  await scheduled.pass(60_000);
  expect([scheduled.taken, scheduled.errors.length]).toEqual([2, 1]);
  scheduled.failure = undefined;
  await scheduled.pass(60_000);
  expect([scheduled.taken, scheduled.records.length]).toEqual([3, 1]);
});

test('one is taken when the log exceeds its limit, even without an interval', async () => {
  const scheduled = new Scheduled(0);
  scheduled.outgrown = 1;
  await scheduled.pass(10 * STEP_MS);
  expect(scheduled.taken).toBe(0);
  scheduled.outgrown = 1.1;
  await scheduled.pass(10 * STEP_MS);
  expect(scheduled.taken).toBe(1);
});

test('another node only takes one if the responsible node has not', async () => {
  const scheduled = new Scheduled(0);
  scheduled.isResponsible = false;
  scheduled.outgrown = 1.5;
  await scheduled.pass(10 * STEP_MS);
  expect(scheduled.taken).toBe(0);
  scheduled.outgrown = 1.6;
  await scheduled.pass(10 * STEP_MS);
  expect(scheduled.taken).toBe(1);
});

test('a snapshot that an erasure needs is taken at once, then less and less often', async () => {
  const scheduled = new Scheduled(0);
  scheduled.isAwaited = true;
  await scheduled.pass(STEP_MS);
  expect(scheduled.taken).toBe(1);
  await scheduled.pass(16 * 60_000);
  // After 1, 2, 4 and 8 minutes.
  expect(scheduled.taken).toBe(5);
  scheduled.isAwaited = false;
  await scheduled.pass(16 * 60_000);
  scheduled.isAwaited = true;
  await scheduled.pass(61_000);
  expect(scheduled.taken).toBe(7);
});

test('a snapshot that has completed an erasure does not delay the next one', async () => {
  const scheduled = new Scheduled(0);
  scheduled.isAwaited = true;
  for (const key of ['first', 'second', 'third']) {
    scheduled.purges = [key];
    await scheduled.pass(10 * STEP_MS);
  }
  expect(scheduled.taken).toBe(3);
});

test('a snapshot for the log does not delay one that an erasure needs', async () => {
  const scheduled = new Scheduled(0);
  scheduled.outgrown = 3;
  await scheduled.pass(STEP_MS);
  scheduled.isAwaited = true;
  await scheduled.pass(STEP_MS);
  expect(scheduled.taken).toBe(2);
});

test('none is taken for an erasure if another node is responsible', async () => {
  const scheduled = new Scheduled(0);
  scheduled.isResponsible = false;
  scheduled.isAwaited = true;
  await scheduled.pass(10 * STEP_MS);
  expect(scheduled.taken).toBe(0);
});

test('the log gets a minute to shrink, and a failed snapshot is retried', async () => {
  const scheduled = new Scheduled(0);
  scheduled.outgrown = 3;
  await scheduled.pass(STEP_MS);
  scheduled.outgrown = 3;
  await scheduled.pass(59_000);
  expect(scheduled.taken).toBe(1);
  scheduled.failure = new StateError('storage_full', 'no room');
  await scheduled.pass(2_000);
  expect(scheduled.taken).toBe(2);
  scheduled.failure = undefined;
  await scheduled.pass(60_000);
  expect([scheduled.taken, scheduled.records.length]).toEqual([3, 2]);
});
