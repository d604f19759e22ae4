/** Goal: no write stops a replica or exceeds its budget. Method: the smallest writes that once did. */
import { encodeCommand } from '#codec';
import type { CommandOutcome, Operation } from '#contracts';
import { applyNext, MemoryStateStore } from '#testkit';
import { readApplied } from '../rows/counters';

const LIMIT_BYTES = 1_048_576;
const BUDGET_BYTES = 100_000;

let store: MemoryStateStore;
beforeEach(() => {
  store = new MemoryStateStore();
});

const apply = (command: Uint8Array): CommandOutcome => applyNext(store, command).outcome;

const write = (operations: readonly Operation[], budgetBytes?: number): CommandOutcome =>
  apply(encodeCommand({ kind: 'write', ns: 'a', operations, ...(budgetBytes && { budgetBytes }) }, 1));
const put = (id: string, body: unknown, tags = {}): Operation => ({
  op: 'put',
  id,
  type: 't',
  bodyJson: JSON.stringify(body),
  tags,
  parents: [],
});
const patch = (id: string, change: unknown): Operation => {
  const format = Array.isArray(change) ? 'json' : 'merge';
  return { op: 'patch', id, format, patchJson: JSON.stringify(change), limitBytes: LIMIT_BYTES };
};
const ids = Array.from({ length: 20 }, (_, at) => `id-${at}`);

describe('a patch', () => {
  it('is rejected before its result is serialized if nested copies make it too long', () => {
    write([put('a', { s: 'x'.repeat(5_000) })]);
    const copies = Array.from({ length: 17 }, (_, at) => ({
      op: 'copy',
      from: '/body',
      path: `/body/${at}`,
    }));
    for (const budgetBytes of [undefined, BUDGET_BYTES])
      expect(write([patch('a', copies)], budgetBytes)).toMatchObject({
        code: 'payload_too_large',
        extras: { limit_bytes: LIMIT_BYTES },
      });
    expect(readApplied(store).commitSeq).toBe(1);
  });

  it('is rejected if the runtime cannot evaluate it, because every replica would fail', () => {
    write([put('a', 1)]);
    const malformed = { ...patch('a', {}), patchJson: '{' } as Operation;
    expect(write([malformed])).toMatchObject({ kind: 'rejected', code: 'invalid_request' });
  });

  it('is rejected if it shifts the items of a long array too often', () => {
    write([put('a', new Array(150_000).fill(0))]);
    const inserts = new Array(1_000).fill({ op: 'add', path: '/body/0', value: 0 });
    expect(write([patch('a', inserts)], 2 * LIMIT_BYTES)).toMatchObject({ code: 'conflict' });
    expect(write([patch('a', inserts.slice(0, 100))], 2 * LIMIT_BYTES)).toMatchObject({ kind: 'done' });
  });
});

describe('the budget of a write', () => {
  it('limits the objects that its patches read', () => {
    for (const id of ids) write([put(id, 'x'.repeat(10_000))]);
    const all = ids.map((id) => patch(id, { body: null }));
    const refused = write(all, BUDGET_BYTES);
    expect(refused).toMatchObject({ code: 'payload_too_large', extras: { limit_bytes: BUDGET_BYTES / 2 } });
    expect(refused).toHaveProperty(
      'detail',
      expect.stringMatching(/^the objects that the write changes exceed .*; send fewer/),
    );
    expect(readApplied(store).commitSeq).toBe(ids.length);
    expect(write(all.slice(0, 4), BUDGET_BYTES)).toMatchObject({ kind: 'done' });
  });

  it('limits the response, even if the characters of tags need escapes in JSON', () => {
    const control = '\u0001'.repeat(256);
    write([put('a', 1, { a: control })]);
    const copies = Array.from({ length: 60 }, (_, at) => ({
      op: 'copy',
      from: '/tags/a',
      path: `/tags/${at}`,
    }));
    const outcome = write([patch('a', copies)], BUDGET_BYTES);
    expect(outcome).toMatchObject({ kind: 'done' });
    const json = outcome.kind === 'done' && outcome.results[0]?.kind === 'object' && outcome.results[0].json;
    expect(json && json.length).toBeGreaterThan(90_000);
    write([put('b', 1, { a: control })]);
    expect(write([patch('b', copies), put('c', 'x'.repeat(10_000))], BUDGET_BYTES)).toMatchObject({
      code: 'payload_too_large',
    });
  });

  it('does not limit writes that were proposed without one, because other replicas have applied them', () => {
    for (const id of ids) write([put(id, 'x'.repeat(10_000))]);
    expect(write(ids.map((id) => patch(id, {})))).toMatchObject({ kind: 'done' });
  });

  it('allows deleting a single object that exceeds it', () => {
    apply(encodeCommand({ kind: 'indexes', ns: 'a', paths: ['$.x'] }, 1));
    write([put('a', 'x'.repeat(BUDGET_BYTES)), put('b', 'x'.repeat(BUDGET_BYTES))]);
    const remove = (id: string): Operation => ({ op: 'delete', id });
    expect(write([remove('a'), remove('b')], BUDGET_BYTES)).toMatchObject({ code: 'payload_too_large' });
    expect(write([remove('a')], BUDGET_BYTES)).toMatchObject({ kind: 'done' });
  });
});

test('a command of a newer release stops the replica with an error that suggests an upgrade', () => {
  const command = encodeCommand({ kind: 'write', ns: 'a', operations: [{ op: 'delete', id: 'x' }] }, 1);
  command[command.length - 4] = 77;
  expect(() => apply(command)).toThrow(/newer release .*kind 77.*upgrade this node/);
});
