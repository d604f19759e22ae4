import { applyNext, MemoryStateStore } from '#testkit';
import { Backlog } from './backlog';

test('a full backlog keeps few names, and still returns each namespace', () => {
  const store = new MemoryStateStore();
  const backlog = new Backlog(10);
  const names = Array.from({ length: 600 }, (_, at) => `t/${(at * 7) % 600}`);
  for (const ns of names) {
    applyNext(store, { kind: 'indexes', ns, paths: ['$.a'] });
    backlog.add(ns);
  }
  const returned = new Set<string>();
  for (; backlog.names.size > 0; backlog.refill(store)) {
    expect(backlog.names.size).toBeLessThan(300);
    for (const ns of backlog.names) returned.add(ns);
    backlog.names.clear();
  }
  expect([...returned].sort()).toEqual(names.sort());
});
