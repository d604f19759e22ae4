import { applyNext, MemoryStateStore } from '#testkit';
import { queuePages, RoundChoice } from './erasure-queue';

test('a queue of thousands is read in pages, and a round gets those that have begun and the oldest', async () => {
  const store = new MemoryStateStore();
  for (let at = 0; at < 2_000; at++) applyNext(store, { kind: 'removal', ns: `t${at}` }, 1);
  const report = { snapshots: [], givenUp: [] };
  applyNext(store, { kind: 'erasureStep', ns: 't1999', id: 4_000, limit: 1, limitBytes: 1, report }, 1);
  const choice = new RoundChoice(3);
  const sizes: number[] = [];
  for await (const page of queuePages({ store }, { soon: queueMicrotask }, () => true)) {
    sizes.push(page.length);
    for (const pending of page) choice.offer(pending);
  }
  expect(sizes).toEqual([256, 256, 256, 256, 256, 256, 256, 208]);
  expect(choice.result().map(({ ns }) => ns)).toEqual(['t0', 't1', 't1999']);
});
