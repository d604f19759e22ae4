/** Goal: equal shares of work by namespace and then by subject, and a wait that is bounded in turns. Method: no clock; count turns. */
import { fairQueue, type Queue, type Work } from './fair-queue';

const work = (name: string, costMs: number): Work => {
  const [ns = '', subject] = name.split('/');
  return { caller: { ns, subject }, costMs };
};
const nameOf = ({ caller: { ns, subject } }: Work) => (subject ? `${ns}/${subject}` : ns);

function take(queue: Queue<Work>): Work {
  const next = queue.next!;
  queue.remove(next);
  queue.charge(next.caller, next.costMs);
  return next;
}

/** Each caller always has `depth` items waiting. Returns the percentage of the work that each gets. */
function shares(costs: Record<string, number>, depth: number) {
  const queue = fairQueue();
  const served = new Map<string, number>();
  for (const [name, cost] of Object.entries(costs))
    for (let at = 0; at < depth; at++) queue.add(work(name, cost));
  let total = 0;
  while (total < 20_000) {
    const item = take(queue);
    served.set(nameOf(item), (served.get(nameOf(item)) ?? 0) + item.costMs);
    total += item.costMs;
    queue.add({ ...item });
  }
  return Object.fromEntries([...served].map(([name, cost]) => [name, Math.round((100 * cost) / total)]));
}

test('namespaces get equal work, whatever the size of their items and the number of their subjects', () => {
  expect(shares({ 'a/x': 40, 'a/y': 1, b: 3 }, 50)).toEqual({ 'a/x': 25, 'a/y': 25, b: 50 });
});

test('a large item is not starved by callers that keep coming back with a small one', () => {
  const small = Object.fromEntries(Array.from({ length: 9 }, (_, at) => [`n${at}`, 1]));
  expect(shares({ ...small, large: 50 }, 1).large).toBeGreaterThanOrEqual(9);
});

test.each(['quiet', 'flood0/quiet'])(
  'a small item of %s passes the large ones of a hundred namespaces',
  (name) => {
    const queue = fairQueue();
    for (let at = 0; at < 1_000; at++) queue.add(work(`flood${at % 100}/loud`, 20));
    queue.add(work(name, 0.05));
    expect(nameOf(take(queue))).toBe(name);
  },
);

test('a small item also passes large ones that have all waited for long', () => {
  const queue = fairQueue();
  for (let at = 0; at < 30; at++) queue.add(work(`flood${at}`, 90));
  for (let left = 30; left > 0; left--) {
    queue.add(work('quiet', 0.05));
    expect(nameOf(take(queue))).toBe('quiet');
    take(queue);
  }
});

test('the items of one caller keep their order, and nothing remains of it', () => {
  const queue = fairQueue();
  const items = [work('a', 9), work('a', 1), work('a', 5)];
  items.forEach((item) => queue.add(item));
  queue.remove(items[1]!);
  expect(queue.oldestOf({ ns: 'a' })).toBe(items[0]);
  expect([take(queue), take(queue), queue.next]).toEqual([items[0], items[2], undefined]);
  expect(queue.oldestOf({ ns: 'a' })).toBeUndefined();
});
