/**
 * Goal: no read that continues from before a restore joins discarded data with new data. Method: a copy of the rows is
 * the snapshot; reads take offsets after it, and continue in the restored copy.
 */
import fc from 'fast-check';
import { encodeUtf8 } from '#codec';
import { type Command, commitSeq, type ReadRequest, type StreamOperation, streamOffset } from '#contracts';
import { applyNext, MemoryStateStore } from '#testkit';
import { evaluateRead, exportRows, readApplied } from '..';
import { refuseDiscarded } from '../rows/restores';
import { markRestored } from './skip-positions';

const ns = 'n';
const RUNS = { seed: Number(process.env['SEED'] ?? 31), numRuns: Number(process.env['RUNS'] ?? 300) };

let store: MemoryStateStore;
beforeEach(() => {
  store = new MemoryStateStore();
});

const run = (command: Command) => applyNext(store, command, 1_700_000_000_000).outcome;
const change = (operation: StreamOperation) => run({ kind: 'streams', ns, operations: [operation] });
const content = (id: string, text: string) => ({ id, contentType: 'text/plain', data: encodeUtf8(text) });
const create = (text: string, more = {}) =>
  change({ op: 'create', ...content('s', text), isClosed: false, sourceEpoch: 0, ...more });
const append = (text: string) => change({ op: 'append', ...content('s', text), isLast: false });
const put = (id: string, body = 1) =>
  run({
    kind: 'write',
    ns,
    operations: [{ op: 'put', id, type: 't', bodyJson: `${body}`, tags: {}, parents: [] }],
  });

/** Returns a function that restores the present state. */
function snapshot(): () => void {
  const puts = [...store.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(255) })];
  return () => {
    const skipped = commitSeq(readApplied(store).commitSeq + 1);
    store = new MemoryStateStore();
    store.write({ puts, deletes: [] });
    markRestored(store, skipped);
  };
}

function move(): void {
  const { rows } = exportRows(store, ns, undefined, 1e6);
  const ownership = { kind: 'ownership', ns, generation: 1, seqFloor: readApplied(store).commitSeq } as const;
  store = new MemoryStateStore();
  run({ ...ownership, state: 'loading' });
  run({ kind: 'import', ns, generation: 1, rows });
  run({ ...ownership, state: 'owned' });
}

function read(from: string, request: object = { kind: 'stream', id: 's', maxBytes: 1e6 }) {
  const page = evaluateRead(store, { ns, from, ...request } as ReadRequest);
  if (page.kind !== 'stream')
    return { error: page.kind === 'rejected' ? page.code : page.kind, text: '', next: '' };
  return { text: Buffer.concat(page.data).toString(), next: page.next, isAtEnd: page.isAtEnd };
}

describe('a stream', () => {
  it('continues at exactly those offsets whose data it still has', () => {
    const steps = fc.array(
      fc.constantFrom('append', 'append', 'long', 'recreate', 'snapshot', 'restore', 'move'),
      { maxLength: 20, size: 'max' },
    );
    fc.assert(
      fc.property(steps, (names) => {
        store = new MemoryStateStore();
        create('');
        const restores = [snapshot()];
        const readers: ReturnType<typeof read>[] = [];
        for (const [at, name] of names.entries()) {
          // No letter is written twice.
          const letter = String.fromCharCode(97 + at);
          if (name === 'append' || name === 'long') append(letter.repeat(name === 'long' ? 3 : 1));
          if (name === 'snapshot') restores.push(snapshot());
          if (name === 'restore') restores[at % restores.length]!();
          if (name === 'move') move();
          if (name === 'recreate') change({ op: 'delete', id: 's' });
          if (name === 'recreate') create(letter);
          const whole = read('-1');
          for (const { text, next } of readers) {
            const rest = read(next);
            expect(rest.error ?? text + rest.text).toBe(
              whole.text.startsWith(text) ? whole.text : 'compacted',
            );
            if (!rest.error) expect(next <= whole.next).toBe(true);
          }
          readers.push(whole);
        }
      }),
      RUNS,
    );
  });

  it('of an older release keeps its offsets, up to the restored end', () => {
    create('ab', { sourceEpoch: undefined });
    const restore = snapshot();
    append('cd');
    expect(read('-1').next).toBe(streamOffset(4));
    restore();
    expect(read(streamOffset(4)).error).toBe('compacted');
    append('xyz');
    expect([read(streamOffset(2)).text, read(streamOffset(4)).error]).toEqual(['xyz', 'compacted']);
  });

  it('accepts a bare position until a restore, and always in a file with a digest', () => {
    create('abc');
    expect(read(streamOffset(1)).text).toBe('bc');
    snapshot()();
    expect(read(streamOffset(1)).error).toBe('compacted');
    change({ op: 'delete', id: 's' });
    create('abc', { contentType: `text/plain; size=3; sha256=${'0'.repeat(64)}` });
    expect(read(streamOffset(1)).text).toBe('bc');
  });

  it('is not forked at a discarded offset, and shares the others with its forks', () => {
    create('a');
    const [kept, restore] = [read('-1').next, snapshot()];
    append('b');
    restore();
    append('xy');
    const fork = (offset: number) =>
      create('', { id: 'f', sourceEpoch: 1, fork: { source: 's', offset, subOffset: 0 } });
    expect(fork(2)).toHaveProperty('results.0.code', 'compacted');
    expect(fork(1)).toHaveProperty('results.0.effect', 'created');
    expect(read('-1', { kind: 'stream', id: 'f', maxBytes: 9 }).next).toBe(kept);
  });

  it('gets a new epoch among many', () => {
    const operations = Array.from(
      { length: 5_000 },
      (_, at) => ({ op: 'create', ...content(`${at}`, ''), isClosed: false }) as const,
    );
    run({ kind: 'streams', ns, operations });
    create('a', { sourceEpoch: undefined });
    snapshot()();
    append('b');
    expect(read(streamOffset(2)).error).toBe('compacted');
  });
});

describe('a feed', () => {
  const feed = (from: string, maxBytes = 1e6) => read(from, { kind: 'feed', maxBytes });
  const RESET = /^\{"headers":\{"control":"reset"/;

  it.each([
    ['nothing', () => undefined],
    ['a write', () => put('new')],
    ['a move', move],
  ])('resets every earlier offset once, when the restore is followed by %s', (_, follow) => {
    for (const id of ['a', 'b']) put(id);
    const restore = snapshot();
    const offsets = [feed('-1', 1).next, feed('-1').next];
    put('ghost');
    offsets.push(feed('-1', 1).next, feed('-1').next);
    restore();
    follow();
    for (const offset of offsets) {
      const { text, next, isAtEnd } = feed(offset);
      expect([text, isAtEnd]).toEqual([expect.stringMatching(RESET), true]);
      expect(text).not.toContain('ghost');
      put('a', 2);
      expect(feed(next).text).toMatch(/^\{"type":"t","key":"a"/);
    }
  });

  it('resets a client of a namespace that no longer exists, and not one that begins there', () => {
    const restore = snapshot();
    for (const id of ['a', 'b']) put(id);
    const offset = feed('-1', 1).next;
    restore();
    const { text, next } = feed(offset);
    expect(text).toMatch(RESET);
    put('c');
    expect(feed(next).text).toMatch(/^\{"type":"t","key":"c"/);
  });
});

it('refuses exactly the discarded positions as min_seq', () => {
  put('a');
  const restore = snapshot();
  put('b');
  put('c');
  restore();
  put('d');
  snapshot()();
  expect([1, 2, 3, 4, 5, 6, 7].filter((seq) => refuseDiscarded(store, ns, seq))).toEqual([2, 3]);
});
