/** Goal: a restore fails if it can't repeat an erasure. Method: states in memory, one of which ignores steps. */
import { encodeCommand } from '#codec';
import {
  type Command,
  type ErasureCommand,
  groupId,
  LIMITS,
  logIndex,
  META_GROUP,
  type Term,
} from '#contracts';
import { ApplyBatch, readApplied, readNamespace } from '#state-machine';
import { MemoryStateStore, sha256 } from '#testkit';
import { repeatErasures } from './repeat-erasures';

const ns = 'app';
const ERASURE = { kind: 'erasure', ns, filter: { prefix: 'user' } } as const;
let store: MemoryStateStore;

function apply(command: Command) {
  const batch = new ApplyBatch(store, sha256);
  batch.apply(logIndex(readApplied(store).appliedIndex + 1), 1 as Term, encodeCommand(command, 1));
  store.write(batch.finish());
}

function repeat(command: ErasureCommand) {
  const stores = new Map([
    [META_GROUP, new MemoryStateStore()],
    [groupId(1), store],
  ]);
  const on = { homeGroups: 1, digest: sha256, timeMs: 9 };
  return repeatErasures(stores, [{ command, tsMs: 5 }], on).map(({ result }) => result);
}

beforeEach(() => {
  store = new MemoryStateStore();
  for (let at = 0; at < 600; at++) {
    const put = {
      op: 'put',
      id: `user-${at}`,
      type: 'object',
      bodyJson: '{}',
      tags: {},
      parents: [],
    } as const;
    apply({ kind: 'write', ns, operations: [put] });
  }
});

test('an erasure of several steps removes all objects', () => {
  expect(repeat(ERASURE)).toEqual(['repeated']);
  expect(readNamespace(store, ns)?.objects).toBe(0);
});

test('an erasure whose key another request has used is refused', () => {
  apply({ ...ERASURE, filter: { prefix: 'other' }, idempotency: { key: 'k', fingerprint: 'a' } });
  expect(repeat({ ...ERASURE, idempotency: { key: 'k', fingerprint: 'b' } })).toEqual(['refused']);
  expect(readNamespace(store, ns)?.objects).toBe(600);
});

test('any other rejection fails the restore', () => {
  for (let at = 0; at < LIMITS.pendingErasures; at++)
    apply({ ...ERASURE, filter: { prefix: `other-${at}` } });
  expect(() => repeat(ERASURE)).toThrow("the erasure in app can't be repeated: the namespace has");
});

test('steps that make no progress fail the restore', () => {
  apply(ERASURE);
  let steps = 0;
  jest.spyOn(store, 'write').mockImplementation(() => {
    if (++steps > 100) throw new Error('endless');
  });
  expect(() => repeat(ERASURE)).toThrow('its steps make no progress');
});
