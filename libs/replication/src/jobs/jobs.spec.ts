/** Goal: the rules in the comment of `Jobs`. Method: small jobs in simulated time. */
import { StateError } from '#contracts';
import { SimClock, SimJobs } from '#testkit';
import { noRoom } from '../disk/no-room';
import { Jobs } from './jobs';
import type { Pass } from './pass';

const TICK_MS = 500;
const NO_ROOM = noRoom({ node: 'node-1', work: 'move', missingBytes: 1_024 });
const NO_LEADER = new StateError('no_leader', 'No leader is known.');

let jobs: SimJobs;
let isDiskLow: boolean;
beforeEach(() => {
  isDiskLow = false;
  jobs = new SimJobs(new SimClock(), () => isDiskLow);
});

async function pass(ms: number) {
  for (let passed = 0; passed < ms; passed += TICK_MS) await jobs.advance(TICK_MS);
}

/** Adds a job whose passes reject with `error` while that is set, and records the seconds at which they start. */
function addFailing(error: Error | undefined, declaration = {}) {
  const job = { error, starts: [] as number[] };
  const work = () => {
    job.starts.push(jobs.simClock.monotonicMs() / 1_000);
    return job.error ? Promise.reject(job.error) : Promise.resolve();
  };
  jobs.add({ name: 'test', work, ...declaration });
  return job;
}

test('each subject has one pass at a time, and only while it is due', async () => {
  const started: string[] = [];
  jobs.add({
    name: 'test',
    subjects: () => ['slow', 'quick', 'idle'],
    keyOf: (name) => name,
    isDue: (name) => name !== 'idle',
    work: async (pass, name) => {
      started.push(name);
      pass.progress = 'half';
      if (name === 'slow') await pass.sleep(10_000);
    },
  });
  await pass(1_500);
  expect(started).toEqual(['slow', 'quick', 'quick', 'quick']);
  expect(jobs.report()).toEqual([{ name: 'test', key: 'slow', state: 'running', progress: 'half' }]);
});

test.each([
  [{ factor: 3 }, [0.5, 4.5, 8.5]],
  [{ factor: 3, longestMs: 2_000 }, [0.5, 3.5, 6.5, 9.5]],
  [{ factor: 1, shortestMs: 4_000 }, [0.5, 5.5]],
])('the pace %j separates passes of a second', async (pace, expected) => {
  const starts: number[] = [];
  const work = (pass: Pass) => {
    starts.push(jobs.simClock.monotonicMs() / 1_000);
    return pass.sleep(1_000);
  };
  jobs.add({ name: 'test', pace, work });
  await pass(10_000);
  expect(starts).toEqual(expected);
});

describe('an unexpected error', () => {
  test('fails the job at once, doubles the pause, and is logged once', async () => {
    const job = addFailing(new Error('EIO'));
    await pass(100_000);
    expect(job.starts).toEqual([0.5, 1, 2, 4, 8, 16, 32, 62, 92]);
    expect(jobs.report()).toEqual([{ name: 'test', state: 'failing', lastError: 'EIO' }]);
    expect(jobs.warnings).toEqual([job.error]);
    job.error = undefined;
    await pass(30_000);
    expect(jobs.report()).toEqual([]);
  });

  test('delays a job that frees space only while the disk has room', async () => {
    const freeing = addFailing(new Error('EIO'), { freesSpace: true });
    const other = addFailing(new Error('EIO'));
    await pass(20_000);
    isDiskLow = true;
    await pass(1_500);
    expect(freeing.starts.slice(-4)).toEqual([16, 20.5, 21, 21.5]);
    expect(other.starts.at(-1)).toBe(16);
  });

  test('of the test whether a job is due counts too, and spares other jobs', async () => {
    const isDue = () => {
      throw new Error('unreadable');
    };
    const broken = addFailing(undefined, { isDue });
    const other = addFailing(undefined);
    await pass(TICK_MS);
    expect([broken.starts, other.starts]).toEqual([[], [0.5]]);
    expect(jobs.report()).toMatchObject([{ state: 'failing', lastError: 'unreadable' }]);
  });

  test('is forgotten once the work is no longer due', async () => {
    let isDue = true;
    addFailing(new Error('EIO'), { isDue: () => isDue });
    await pass(5_000);
    isDue = false;
    await pass(5_000);
    expect(jobs.report()).toEqual([]);
  });

  test('that a pass tolerates is shown, also beside others, and delays nothing', async () => {
    const errors = [new Error('EIO'), NO_LEADER];
    const work = jest.fn((pass: Pass) => Promise.resolve(errors.forEach(pass.tolerate)));
    jobs.add({ name: 'test', work });
    await pass(5_000);
    expect(work).toHaveBeenCalledTimes(10);
    expect(jobs.report()).toMatchObject([{ state: 'failing', lastError: 'EIO' }]);
    expect(jobs.warnings).toEqual(errors);
  });
});

test('a usual error of a cluster is retried with each tick, and fails the job after a minute', async () => {
  const job = addFailing(NO_LEADER);
  await pass(60_000);
  expect(jobs.report()).toMatchObject([{ state: 'waiting', reason: NO_LEADER.message }]);
  expect(jobs.warnings).toEqual([]);
  await pass(10_000);
  expect(jobs.report()).toEqual([{ name: 'test', state: 'failing', lastError: NO_LEADER.message }]);
  expect([job.starts.length, jobs.warnings]).toEqual([140, [NO_LEADER]]);
});

test('a job without room waits indefinitely, and repeats its request each second', async () => {
  const job = addFailing(NO_ROOM, { retryMs: 60_000 });
  await pass(100_000);
  expect(job.starts).toHaveLength(100);
  expect(jobs.report()).toMatchObject([{ state: 'waiting', reason: NO_ROOM.message }]);
  expect(jobs.warnings).toEqual([]);
});

test('a job whose long passes all fail stays failing, and its pace delays it by five minutes at most', async () => {
  const work = jest.fn((pass: Pass) => pass.sleep(720_000).then(() => Promise.reject(new Error('EIO'))));
  jobs.add({ name: 'test', pace: { factor: 20 }, work });
  await jobs.advance(0);
  for (let minute = 1; minute <= 60; minute++) {
    await jobs.advance(60_000);
    expect(jobs.report()).toMatchObject([{ state: minute < 12 ? 'running' : 'failing' }]);
  }
  expect(work.mock.calls.length).toBeGreaterThanOrEqual(4);
});

test('a long pass after a failure counts as running', async () => {
  const work = jest.fn((pass: Pass) => pass.sleep(3_600_000)).mockRejectedValueOnce(new Error('EIO'));
  jobs.add({ name: 'test', work });
  await pass(5_000);
  expect(jobs.report()).toMatchObject([{ state: 'failing' }]);
  await pass(15_000);
  expect(jobs.report()).toEqual([{ name: 'test', state: 'running', lastError: 'EIO' }]);
});

test.each([
  ['There is no object "alice" or "bob" here.', 'There is no object "…" here.'],
  [
    'Unexpected token x, "{"user":"alice"x"... is not valid JSON',
    'Unexpected token x, "…"... is not valid JSON',
  ],
  ['Corruption: bad key 1000000001616C696365 in 12.sst', 'Corruption: bad key … in 12.sst'],
])('a report has no ids or content: %s', async (message, expected) => {
  addFailing(new Error(message));
  await pass(TICK_MS);
  expect(jobs.report()).toMatchObject([{ lastError: expected }]);
});

describe('a cancellation', () => {
  test('ends the pass of a lost subject without a failure, even if the subject returns', async () => {
    let leads = true;
    const steps: number[] = [];
    const work = async (pass: Pass) => {
      for (let step = 1; ; step++) {
        steps.push(step);
        await pass.sleep(TICK_MS);
      }
    };
    jobs.add({ name: 'test', holds: () => leads, work });
    await pass(1_000);
    leads = false;
    await pass(1_000);
    expect([jobs.report(), jobs.warnings]).toEqual([[], []]);
    leads = true;
    await pass(TICK_MS);
    expect(steps).toEqual([1, 2, 1]);
  });

  test('by a stop ends sleeps at once, and only waits for the jobs that delay it', async () => {
    const events: string[] = [];
    const hung = jest.fn(() => new Promise<void>(() => undefined));
    jobs.add({ name: 'hung', work: hung });
    const cleanUp = () => new Promise(setImmediate).then(() => void events.push('cleaned up'));
    jobs.add({ name: 'files', delaysStop: true, work: (pass) => pass.sleep(3_600_000).finally(cleanUp) });
    await pass(TICK_MS);
    await jobs.stop();
    expect(events).toEqual(['cleaned up']);
    const late = addFailing(undefined);
    await pass(1_000);
    expect([late.starts, jobs.warnings, jobs.simClock.nextDueMs()]).toEqual([[], [], undefined]);
  });

  test('does not hide a fatal error', async () => {
    const fatal = new Error('uncertain');
    const onFatal = jest.fn();
    const node = new Jobs({ clock: new SimClock(), isDiskLow: () => false, onWarning: jest.fn(), onFatal });
    const work = (pass: Pass) => pass.sleep(1_000).catch(() => Promise.reject(fatal));
    node.add({ name: 'test', delaysStop: true, isFatal: (error) => error === fatal, work });
    node.tick();
    await node.stop();
    expect(onFatal.mock.calls).toEqual([[fatal]]);
  });
});

test('a pass that is woken while it runs is repeated once', async () => {
  const work = jest.fn((pass: Pass) => pass.sleep(100));
  const job = jobs.add({ name: 'test', isOnRequest: true, work });
  await pass(1_000);
  expect(work).not.toHaveBeenCalled();
  for (let wake = 0; wake < 3; wake++) job.wake();
  await pass(5_000);
  expect(work).toHaveBeenCalledTimes(2);
});

test('a job on request starts at its time, and shows its failure until the next pass', async () => {
  const work = jest.fn(() => Promise.reject(new Error('EIO')));
  jobs.add({ name: 'test', isOnRequest: true, work }).startIn(1_234);
  jobs.simClock.advance(1_233);
  expect(work).not.toHaveBeenCalled();
  jobs.simClock.advance(1);
  await pass(100_000);
  expect(work).toHaveBeenCalledTimes(1);
  expect(jobs.report()).toMatchObject([{ state: 'failing' }]);
});
