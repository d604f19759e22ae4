/** Goal: a large commit reaches watchers whole, but is read in small parts, and once. Method: count the bytes of each turn. */
import { commitSeq, type Operation, ReplacedDetail } from '#contracts';
import { applyNext, MemoryStateStore, SimClock } from '#testkit';
import type { ChangePage } from '#watch';
import { Admission } from '../../admission/admission';
import type { Driver } from '../../group/driver';
import { PageTurns } from '../../group/page-turns';
import type { Replica } from '../../group/replica';
import { LocalHistory } from './local-history';

it('reads the objects that a commit has deleted in several turns, for all watchers together', async () => {
  const store = new MemoryStateStore();
  const ids = Array.from({ length: 12 }, (_, at) => `${at}`);
  const write = (operations: Operation[]) => applyNext(store, { kind: 'write', ns: 'a', operations });
  const bodyJson = JSON.stringify('x'.repeat(600_000));
  for (const id of ids) write([{ op: 'put', id, type: 't', bodyJson, tags: {}, parents: [] }]);
  write(ids.map((id) => ({ op: 'delete', id })));
  const clock = new SimClock();
  const replica = { store } as unknown as Replica;
  const pageTurns = new PageTurns(new Admission(clock, undefined));
  const driver = { get: () => replica, pageTurns } as unknown as Driver;
  const history = new LocalHistory(replica, { driver, clock, onWarning: (_, error) => fail(error) });
  const get = jest.spyOn(store, 'get');
  const objectsRead = (): number =>
    get.mock.results.filter(({ value }) => value instanceof Uint8Array && value.length > 600_000).length;
  const pages: (ChangePage | undefined)[] = [];
  const request = { ns: 'a', from: commitSeq(13), maxBytes: 1_000, detail: ReplacedDetail.objects };
  for (let watcher = 0; watcher < 2; watcher++)
    expect(history.changes(request, (page) => pages.push(page))).toBeUndefined();
  const turns: number[] = [];
  while (pages.length < 2) {
    get.mockClear();
    await new Promise(setImmediate);
    clock.advance(0);
    turns.push(objectsRead());
  }
  expect(turns.filter((objects) => objects > 0)).toEqual(new Array(11).fill(1));
  for (const page of pages) {
    expect(page?.through).toBe(13);
    expect(page?.batches[0]?.events.map(({ id, replaced }) => replaced?.object && id)).toEqual(ids);
  }
});
