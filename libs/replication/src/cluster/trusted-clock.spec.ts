import { type MemberId, StateError } from '#contracts';
import { SimClock } from '#testkit';
import { TrustedClock } from './trusted-clock';

// Goal: only a majority of machines moves the trusted time. Method: connected clocks, whose wall clocks step.

const DAY = 86_400;
const YEAR = 365 * DAY;
/** Age of the newest entry in the logs, in seconds. */
const IDLE = 100;

class Clocks {
  /** The errors of the wall clocks in seconds, by node. */
  wrong: Record<string, number> = {};
  away: readonly string[] = [];
  isNew = false;
  readonly all: TrustedClock[] = [];
  private readonly real = new SimClock();

  constructor(private readonly names: readonly string[]) {
    this.restart(...names);
  }

  restart(...restarted: readonly string[]): void {
    const { names, real, all } = this;
    for (const name of restarted) {
      const member = names.indexOf(name) as MemberId;
      all[member] = new TrustedClock({
        identity: { member, name },
        maxClockOffsetMs: 5_000,
        members: () => new Map(names.map((one, at) => [at as MemberId, one])),
        clock: {
          monotonicMs: () => real.monotonicMs(),
          wallMs: () => real.wallMs() + (this.wrong[name[0]!] ?? 0) * 1_000,
        },
        network: {
          connected: (other) => !this.away.includes(name) && !this.away.includes(names[other]!),
          request: (other) =>
            names[other]!.startsWith('old')
              ? Promise.reject(new StateError('invalid_request', 'Unknown kind of peer request.'))
              : Promise.resolve(all[other]!.answer()),
        },
      });
    }
  }

  /** Lets time pass with these wall clocks, and returns the errors of the trusted clocks in seconds. */
  async after(seconds: number, wrong = this.wrong): Promise<readonly number[]> {
    this.wrong = wrong;
    for (let passed = 0; passed < seconds; passed++) {
      this.real.advance(1_000);
      for (const clock of this.all) clock.tick(this.isNew ? 0 : this.real.wallMs() - IDLE * 1_000);
      await new Promise(setImmediate);
    }
    return this.all.map((clock) => Math.round((clock.nowMs() - this.real.wallMs()) / 1_000) + 0);
  }
}

async function running(names: string): Promise<Clocks> {
  const clocks = new Clocks(names.split(' '));
  await clocks.after(1);
  return clocks;
}

describe.each([YEAR, -YEAR, 3])('a step of %i seconds', (step) => {
  test.each([
    ['a b', ''],
    ['a b c', ''],
    ['a b c', 'a'],
    ['a b c', 'b'],
    ['a a/1 a/2 b c', ''],
  ])('of the first of "%s" is ignored while "%s" is away', async (names, away) => {
    const clocks = await running(names);
    clocks.away = [away];
    expect(new Set(await clocks.after(90, { a: step }))).toEqual(new Set([0]));
  });

  test('of a majority is followed by all nodes', async () => {
    const clocks = await running('a b c');
    expect(await clocks.after(6, { a: step, b: step })).toEqual([step, step, step]);
  });

  test('of one node after the other is ignored', async () => {
    const clocks = await running('a b c');
    await clocks.after(6, { a: step });
    expect(await clocks.after(1, { b: step })).toEqual([0, 0, 0]);
  });

  test('during a restart is ignored, also while a peer is away', async () => {
    const clocks = await running('a b c');
    clocks.away = ['c'];
    clocks.restart('a');
    expect(await clocks.after(1, { a: step })).toEqual([0, 0, 0]);
  });

  test('before the start of the whole cluster is ignored', async () => {
    expect(await new Clocks(['a', 'b', 'c']).after(1, { a: step })).toEqual([0, 0, 0]);
  });

  test('of a single node is followed once it has lasted a minute', async () => {
    const clocks = await running('a a/1');
    await clocks.after(50, { a: step });
    await clocks.after(1, {});
    clocks.restart('a/1');
    expect(await clocks.after(59, { a: step })).toEqual([0, 0]);
    expect(await clocks.after(4)).toEqual([step, step]);
  });
});

test('different steps are no majority', async () => {
  expect(await (await running('a b c')).after(6, { a: YEAR, b: DAY })).toEqual([0, 0, 0]);
});

test('a new cluster of two nodes with different clocks uses the earlier one', async () => {
  const clocks = new Clocks(['a', 'b']);
  clocks.isNew = true;
  expect(await clocks.after(4, { a: YEAR })).toEqual([0, 0]);
});

test('two nodes that start with different clocks trust neither until a third one decides', async () => {
  const clocks = new Clocks(['a', 'b', 'c']);
  clocks.away = ['c'];
  await clocks.after(9, { a: -DAY });
  const [behind, right] = clocks.all as [TrustedClock, TrustedClock];
  expect([behind.isSet, right.isSet]).toEqual([false, false]);
  expect(behind.latestMs()).toBeGreaterThanOrEqual(right.latestMs() - 1);
  clocks.away = [];
  expect(await clocks.after(2)).toEqual([0, 0, 0]);
});

test('a member that starts alone continues from its log', async () => {
  const clocks = new Clocks(['a', 'b', 'c']);
  clocks.away = ['a'];
  expect(await clocks.after(90, { a: YEAR })).toEqual([-IDLE, 0, 0]);
  clocks.away = [];
  expect(await clocks.after(1)).toEqual([0, 0, 0]);
});

test('the last reading of a peer that is away keeps a wrong clock from leading', async () => {
  const clocks = await running('a b c');
  clocks.away = ['b'];
  await clocks.after(20, { a: YEAR });
  const voters = [0, 1, 2] as MemberId[];
  expect(voters.map((voter) => clocks.all[2]!.mayLead(voter, voters))).toEqual([false, true, true]);
});

test('among peers of a release that reports no time, a member starts from its wall clock and follows no step', async () => {
  const clocks = await running('a old1 old2');
  await clocks.after(3);
  expect([(await clocks.after(90, { a: YEAR }))[0], clocks.all[0]!.isSet]).toEqual([0, true]);
});
