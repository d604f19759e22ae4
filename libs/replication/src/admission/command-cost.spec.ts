import type { Operation } from '#contracts';
import { applyNext, MemoryStateStore } from '#testkit';
import { costOfCommand } from './command-cost';

test('a small patch of a large object costs at least as much as a put of that object', () => {
  const store = new MemoryStateStore();
  const write = (operation: Operation) => ({ kind: 'write', ns: 'a', operations: [operation] }) as const;
  const put = write({
    op: 'put',
    id: 'large',
    type: 't',
    bodyJson: `"${'x'.repeat(500_000)}"`,
    tags: {},
    parents: [],
  });
  applyNext(store, put);
  const patch = (id: string) =>
    costOfCommand(write({ op: 'patch', id, format: 'merge', patchJson: '{}', limitBytes: 1_000_000 }), store);
  expect(patch('large')).toBeGreaterThan(costOfCommand(put, store));
  expect(patch('absent')).toBeLessThan(patch('large') / 100);
});
