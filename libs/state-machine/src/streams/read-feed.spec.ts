import * as fc from 'fast-check';
import { STREAM_END, STREAM_START, type StreamPage } from '#contracts';
import {
  applyNext,
  MemoryStateStore,
  STATE_NAMESPACES,
  StateModel,
  stateHistory,
  propertyRuns,
} from '#testkit';
import { evaluateRead } from '../evaluate-read';

/**
 * Goal: a client that applies the messages of a feed gets the current objects, whatever it misses. Method: random
 * writes, expiries and compactions, while clients read small pages at random moments. The expected result comes from the
 * reference model of the state machine.
 */

interface Message {
  readonly type: string;
  readonly key: string;
  readonly value?: { readonly commit_seq: number };
  readonly headers: { readonly operation?: string; readonly control?: string };
}

/** Keeps the objects of each type, like clients of the Durable State format. */
class FeedClient {
  readonly rows = new Map<string, number>();
  readonly controls: (string | undefined)[] = [];
  next = STREAM_START;

  constructor(
    private readonly store: MemoryStateStore,
    private readonly ns: string,
  ) {}

  read(maxBytes: number): StreamPage {
    const page = evaluateRead(this.store, { kind: 'feed', ns: this.ns, from: this.next, maxBytes });
    if (page.kind !== 'stream') throw new Error(page.kind);
    const text = Buffer.concat(page.data).toString();
    for (const message of JSON.parse(`[${text.slice(0, -1)}]`) as readonly Message[]) this.apply(message);
    // Offsets sort like the places in the feed.
    expect([page.start, page.next].sort()).toEqual([page.start, page.next]);
    this.next = page.next;
    return page;
  }

  private apply({ type, key, value, headers: { operation, control } }: Message): void {
    if (control !== undefined) this.controls.push(control);
    if (control === 'reset') this.rows.clear();
    if (operation === undefined) return;
    const row = `${type} ${key}`;
    if (value) this.rows.set(row, value.commit_seq);
    else this.rows.delete(row);
  }
}

it('gives every client the current objects', () => {
  let resets = 0;
  fc.assert(
    fc.property(stateHistory, fc.array(fc.nat(400), { minLength: 1 }), (history, sizes) => {
      const store = new MemoryStateStore();
      const model = new StateModel();
      const [ns] = STATE_NAMESPACES;
      const clients: FeedClient[] = [];
      let nowMs = 1_700_000_000_000;
      history.forEach(({ command, advanceMs }, at) => {
        nowMs += advanceMs;
        model.apply(command, nowMs);
        applyNext(store, command, nowMs);
        const size = sizes[at % sizes.length]!;
        if (size % 4 === 0) clients.push(new FeedClient(store, ns));
        if (size % 3 !== 0) clients[size % clients.length]?.read(size);
      });
      applyNext(store, { kind: 'expire', limit: 10_000 }, nowMs);
      model.apply({ kind: 'expire', limit: 10_000 }, nowMs);
      const expected = model.list(ns).map(({ type, id, commit_seq: seq }) => `${type} ${id} ${seq}`);
      for (const client of clients) {
        while (!client.read(300).isAtEnd);
        expect([...client.rows].map(([row, seq]) => `${row} ${seq}`).sort()).toEqual(expected.sort());
        resets += client.controls.filter((control) => control === 'reset').length;
      }
    }),
    { ...propertyRuns(20_261_224, 500), endOnFailure: true },
  );
  // Without compactions that clients notice, the test would prove less.
  expect(resets).toBeGreaterThan(10);
});

it('begins at the end, refuses other offsets, and is empty without objects', () => {
  const store = new MemoryStateStore();
  const read = (from: string): object =>
    evaluateRead(store, { kind: 'feed', ns: 'agent://none', from, maxBytes: 99 });
  expect(read(STREAM_START)).toMatchObject({ data: [], isAtEnd: true });
  expect(read(STREAM_END)).toMatchObject({ data: [], isAtEnd: true });
  expect(read('12')).toMatchObject({ code: 'invalid_request' });
});
