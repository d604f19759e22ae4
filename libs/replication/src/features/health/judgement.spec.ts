import { type Evidence, judge, STALE_PERIODS } from './judgement';

test.each([
  [true, undefined],
  [false, 'cut_off'],
])(
  'a follower without the status of its leader, and with an open link (%s), is %s',
  (reachesLeader, verdict) => {
    const replica = {
      leader: 1,
      isLeader: false,
      configuration: { voters: [1, 2, 3] },
      health: 'ok',
      judgement: {},
    };
    const syncs = { medianMs: 0, upperQuartileMs: 0 };
    const peers = [{ member: 2, leader: 1, isFresh: true }];
    const evidence = { replica, syncs, peers, reachesLeader, lagPeriods: STALE_PERIODS };
    expect(judge(evidence as unknown as Evidence).verdict).toBe(verdict);
  },
);
