import { trendOf } from './level-off';

const isLevel = (useAt: (minute: number) => number, slack = 0): boolean =>
  trendOf(
    Array.from({ length: 720 }, (_, at) => useAt(at / 12)),
    slack,
  ).isLevel;
/** A burst every 12 minutes, whose memory is released within 8 minutes. */
const bursts = (minute: number): number => Math.max(0, 800 - 100 * (minute % 12));

/** Goal: the rule separates leaks from normal changes. Method: an hour of samples with a known shape. */
describe('the use of a resource', () => {
  it('is level with bursts, and with a cache that fills at the start', () => {
    expect(isLevel((minute) => Math.min(300, 20 * minute) + bursts(minute))).toBe(true);
  });

  it('is level if the last burst is the highest', () => {
    expect(isLevel((minute) => 200 + bursts(minute) * (minute >= 48 ? 3 : 1))).toBe(true);
  });

  it('is not level with a leak that is much smaller than the bursts', () => {
    expect(isLevel((minute) => 200 + 3 * minute + bursts(minute))).toBe(false);
  });

  it('is not level with a leak that a single low sample would hide', () => {
    expect(isLevel((minute) => (minute === 50 ? 0 : 200 + 3 * minute))).toBe(false);
  });

  it('may grow by the slack', () => {
    expect([5, 10].map((slack) => isLevel((minute) => (minute < 40 ? 10 : 20), slack))).toEqual([
      false,
      true,
    ]);
  });

  it('ignores missing samples, unless a whole third is missing', () => {
    expect(isLevel((minute) => (minute % 2 < 1 ? NaN : 200))).toBe(true);
    expect(isLevel((minute) => (minute < 40 ? 200 : NaN))).toBe(false);
  });
});
