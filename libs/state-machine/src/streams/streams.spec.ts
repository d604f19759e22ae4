/**
 * Goal: streams keep all appended data in order, once, for as long as a stream or a fork needs it. Method: an example per
 * rule, then random operations against a model in which every stream is a string.
 */
import * as fc from 'fast-check';
import { encodeUtf8 } from '#codec';
import {
  STREAM_END,
  STREAM_START,
  streamOffset,
  type Applied,
  type CreateStream,
  type StreamOperation,
  type StreamPage,
  type StreamResult,
} from '#contracts';
import { applyNext, MemoryStateStore } from '#testkit';
import { evaluateRead } from '../evaluate-read';
import { Table } from '../store/format';
import { tableRange } from '../store/keys';
import { readChanges } from '../history/read-changes';
import { toMessages } from './json-messages';

const NS = 'agent://demo';
const NOW_MS = 1_700_000_000_000;

let store: MemoryStateStore;
let nowMs: number;
beforeEach(() => {
  store = new MemoryStateStore();
  nowMs = NOW_MS;
});

const text = (data: string): Uint8Array => encodeUtf8(data);
const apply = (...operations: StreamOperation[]): Applied =>
  applyNext(store, { kind: 'streams', ns: NS, operations }, nowMs);

function run(operation: StreamOperation): StreamResult {
  const { outcome } = apply(operation);
  if (outcome.kind !== 'done') throw new Error(outcome.detail);
  return outcome.results[0] as StreamResult;
}

const create = (id: string, data = '', more: Partial<CreateStream> = {}): StreamOperation => ({
  op: 'create',
  id,
  contentType: 'text/plain',
  isClosed: false,
  data: text(data),
  ...more,
});
const fork = (id: string, source: string, offset?: number, subOffset = 0, data = ''): StreamOperation =>
  create(id, data, { contentType: undefined, fork: { source, offset, subOffset } });
const append = (id: string, data: string, more: object = {}): StreamOperation => ({
  op: 'append',
  id,
  contentType: 'text/plain',
  data: text(data),
  isLast: false,
  ...more,
});
const remove = (id: string): StreamOperation => ({ op: 'delete', id });

function read(id: string, from: number | string = 0, maxBytes = 1_000): string | StreamPage {
  const offset = typeof from === 'string' ? from : streamOffset(from);
  const outcome = evaluateRead(store, { kind: 'stream', ns: NS, id, from: offset, maxBytes });
  if (outcome.kind === 'stream') return outcome;
  return outcome.kind === 'rejected' ? outcome.code : outcome.kind;
}

/** Reads a whole stream in pages of about `maxBytes`. */
function contentOf(id: string, maxBytes = 1_000): string {
  let content = '';
  for (let from = STREAM_START; ;) {
    const page = read(id, from, maxBytes);
    if (typeof page === 'string') return page;
    content += page.data.map((part) => Buffer.from(part).toString()).join('');
    if (page.isAtEnd) return content;
    from = page.next;
  }
}

/** Runs expire commands until everything that is due is removed. */
function expire(): void {
  for (let rounds = 0; rounds < 50; rounds++) applyNext(store, { kind: 'expire', limit: 4 }, nowMs++);
}

const rowsIn = (table: number): number => [...store.scan(tableRange(table))].length;

it('appends, closes and reads', () => {
  expect(run(create('s', 'ab'))).toMatchObject({ effect: 'created', tail: 2 });
  expect(run(append('s', 'cd'))).toMatchObject({ effect: 'changed', tail: 4, isClosed: false });
  expect(run(append('s', 'e', { isLast: true }))).toMatchObject({ tail: 5, isClosed: true });
  expect(run(append('s', 'f'))).toMatchObject({ code: 'conflict', extras: { closed: true } });
  expect(contentOf('s', 1)).toBe('abcde');
  expect(read('s', 3)).toMatchObject({
    start: streamOffset(3),
    next: streamOffset(5),
    isAtEnd: true,
    isLast: true,
  });
  expect(read('s', STREAM_END)).toMatchObject({ start: streamOffset(5), next: streamOffset(5), data: [] });
  expect(read('s', 6)).toBe('invalid_request');
  expect(read('other')).toBe('absent');
});

it('commits the operations of a command together, and names the changed streams', () => {
  const { outcome, changes } = apply(create('a'), append('a', 'x'), append('none', 'x'), create('b'));
  expect(outcome).toMatchObject({ commitSeq: 1, results: [{}, {}, { code: 'not_found' }, {}] });
  expect(changes).toMatchObject([{ commitSeq: 1, prevCommitSeq: 0, events: [], streams: ['a', 'b'] }]);
  expect(readChanges(store, NS, 1 as never, 1e6).batches).toMatchObject([
    { events: [], streams: ['a', 'b'] },
  ]);
  expect(apply(create('a', 'x', { contentType: 'text/html' })).changes).toEqual([]);
});

describe('a deletion that depends on an object', () => {
  const removeIf = (commitSeq: number): StreamOperation => ({
    op: 'delete',
    id: 's',
    ifObject: { id: 'user', commitSeq },
  });

  it('needs that version of it', () => {
    run(create('s'));
    const operations = [{ op: 'put', id: 'user', type: '', tags: {}, parents: [], bodyJson: '1' }] as const;
    const { outcome } = applyNext(store, { kind: 'write', ns: NS, operations }, nowMs);
    if (outcome.kind !== 'done') throw new Error(outcome.detail);
    for (const other of [0, outcome.commitSeq + 1])
      expect(run(removeIf(other))).toMatchObject({ code: 'precondition_failed' });
    expect(run(removeIf(outcome.commitSeq))).toMatchObject({ effect: 'deleted' });
  });

  it('is refused during a rewind, without a record that would refuse its retry', () => {
    run(create('s'));
    const idempotency = { key: 'k', fingerprint: 'f' };
    applyNext(store, { kind: 'rewind', ns: NS, atSeq: 1, idempotency }, nowMs);
    const deletion = { ...removeIf(0), idempotency: { key: 'deletion', fingerprint: 'f' } };
    for (const result of [run(deletion), run(deletion)]) {
      expect(result).toMatchObject({ code: 'not_ready' });
      expect(result).not.toHaveProperty('replayed');
    }
  });
});

it('applies each append of a producer once, and fences its earlier epochs', () => {
  run(create('s'));
  const sent = (epoch: number, seq: number, data = 'x'): StreamResult =>
    run(append('s', data, { producer: { id: 'p', epoch, seq } }));
  expect(sent(0, 1)).toMatchObject({ code: 'conflict', extras: { expected_seq: 0, received_seq: 1 } });
  expect(sent(0, 0)).toMatchObject({ effect: 'changed', producerSeq: 0 });
  expect(sent(0, 1)).toMatchObject({ effect: 'changed', producerSeq: 1 });
  expect(sent(0, 0)).toMatchObject({ effect: 'repeated', producerSeq: 1, tail: 2 });
  expect(sent(0, 3)).toMatchObject({ code: 'conflict', extras: { expected_seq: 2 } });
  expect(sent(2, 1)).toMatchObject({ code: 'invalid_request' });
  expect(sent(2, 0)).toMatchObject({ effect: 'changed' });
  expect(sent(0, 2)).toMatchObject({ code: 'producer_fenced', extras: { producer_epoch: 2 } });
  expect(contentOf('s')).toBe('xxx');
});

it('divides JSON streams only between messages', () => {
  const json = { contentType: 'application/json' };
  expect(Buffer.from(toMessages(text(' [ {"a":"],"} , 1 ,[2, 3]] '))).toString()).toBe(
    '{"a":"],"},1 ,[2, 3],',
  );
  expect(Buffer.from(toMessages(text('"x"'))).toString()).toBe('"x",');
  expect(toMessages(text('[ ]'))).toHaveLength(0);
  expect(toMessages(text(' {"a":1} \n'))).toEqual(text('{"a":1},'));
  run({ ...create('s', '1,[2],'), ...json });
  expect(read('s', 2)).toMatchObject({ start: streamOffset(2) });
  expect(read('s', 3)).toBe('invalid_request');
  expect(run(fork('f', 's', 0, 2))).toMatchObject({ tail: 6 });
  expect(run(fork('g', 's', 0, 1))).toMatchObject({ tail: 2, contentType: 'application/json' });
  expect(run(fork('h', 's', 0, 3))).toMatchObject({ code: 'invalid_request' });
  expect(run(fork('h', 's', 1))).toMatchObject({ code: 'invalid_request' });
});

it('keeps the data of a deleted stream while forks need it, then removes every row', () => {
  run(create('s', 'abc'));
  run(append('s', 'def', { producer: { id: 'p', epoch: 0, seq: 0 } }));
  run(fork('f', 's', 3, 1, 'X'));
  run(fork('g', 'f', 0, 2));
  run(append('s', 'more'));
  expect(run(remove('s'))).toMatchObject({ effect: 'deleted' });
  expect(run(remove('s'))).toMatchObject({ code: 'gone' });
  expect(run(create('s'))).toMatchObject({ code: 'conflict' });
  expire();
  expect([contentOf('f'), contentOf('g'), read('s')]).toEqual(['abcdX', 'ab', 'gone']);
  run(remove('f'));
  run(remove('g'));
  expect(run(create('s', 'new'))).toMatchObject({ effect: 'created', tail: 3 });
  expire();
  expect(contentOf('s')).toBe('new');
  expect([rowsIn(Table.streams), rowsIn(Table.streamData)]).toEqual([1, 1]);
  expect([Table.streamProducers, Table.removedStreams, Table.expiryIndex].map(rowsIn)).toEqual([0, 0, 0]);
});

it('removes a stream that was not used for its TTL', () => {
  run(create('s', 'x', { ttlSeconds: 8 }));
  nowMs += 8_000;
  run({ op: 'touch', id: 's' });
  nowMs += 8_000;
  expire();
  expect(contentOf('s')).toBe('x');
  nowMs += 2_000;
  expire();
  expect(read('s')).toBe('absent');
  expect([Table.streams, Table.streamData, Table.expiryIndex].map(rowsIn)).toEqual([0, 0, 0]);
});

it('replaces an expired stream that was not removed yet', () => {
  run(create('s', 'old', { expiresAtMs: nowMs + 5 }));
  nowMs += 5;
  expect(run(append('s', 'x'))).toMatchObject({ code: 'not_found' });
  expect(run(create('s', 'new'))).toMatchObject({ effect: 'created' });
  expire();
  expect(contentOf('s')).toBe('new');
});

const ids = fc.constantFrom('a', 'b', 'c', 'd');
const words = fc.string({ minLength: 1, maxLength: 3, unit: fc.constantFrom('x', 'y', 'z') });
const step = fc.oneof(
  fc.record({ op: fc.constant('create' as const), id: ids, data: words }),
  fc.record({ op: fc.constant('append' as const), id: ids, data: words }),
  fc.record({ op: fc.constant('fork' as const), id: ids, source: ids, at: fc.nat(9) }),
  fc.record({ op: fc.constant('delete' as const), id: ids }),
  fc.record({ op: fc.constant('expire' as const) }),
);

it('agrees with a model in which every stream is a string', () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      store = new MemoryStateStore();
      const model = new Map<string, string>();
      for (const one of steps) {
        if (one.op === 'expire') applyNext(store, { kind: 'expire', limit: 2 }, (nowMs += 10));
        else if (one.op === 'append') {
          const result = run(append(one.id, one.data));
          expect(result.kind === 'stream').toBe(model.has(one.id));
          if (result.kind === 'stream') model.set(one.id, model.get(one.id) + one.data);
        } else if (one.op === 'delete') {
          expect(run(remove(one.id)).kind === 'stream').toBe(model.delete(one.id));
        } else if (one.op === 'create') {
          const result = run(create(one.id, one.data));
          if (result.kind === 'stream' && result.effect === 'created') model.set(one.id, one.data);
        } else {
          const source = model.get(one.source);
          const result = run(fork(one.id, one.source, one.at));
          if (result.kind !== 'stream' || result.effect !== 'created') continue;
          expect(one.at).toBeLessThanOrEqual(source?.length ?? -1);
          model.set(one.id, source?.slice(0, one.at) ?? '');
        }
        for (const [id, content] of model) expect(contentOf(id, 2)).toBe(content);
      }
      for (const id of model.keys()) run(remove(id));
      nowMs += 10;
      expire();
      for (const table of [Table.streams, Table.streamData, Table.removedStreams])
        expect(rowsIn(table)).toBe(0);
    }),
    { seed: 1, numRuns: 300 },
  );
});
