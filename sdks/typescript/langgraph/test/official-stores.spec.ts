// Goal: wherever LangGraph's in-memory and PostgreSQL stores agree, this one agrees; TypeScript has no SQLite store. So
// does the saver's filter. Method: run the same seeded calls on all three. A filter is judged for each item alone.
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual, inspect } from 'node:util';
import { AgentStateStore } from '@agentstate/langgraph';
import {
  type BaseCheckpointSaver,
  type BaseStore,
  emptyCheckpoint,
  InMemoryStore,
  type Item,
  MemorySaver,
} from '@langchain/langgraph-checkpoint';
import { PostgresSaver } from '@langchain/langgraph-checkpoint-postgres';
import { PostgresStore } from '@langchain/langgraph-checkpoint-postgres/store';
import { index } from './letters.js';
import { PG_CTL, startPostgres } from './postgres.js';
import { client, emptySaver, METADATA, THREAD } from './threads.js';

const LARGE = 'é"😀\\x'.repeat(110_000);
const NUMBERS = [0, 1, -1, 5, 10, 2.5, 1e-7, 2 ** 53 - 1, 2 ** 60];
const TEXTS = ['', 'a', 'B', '5', '10', '-2.5', 'true', '2026-01-02', 'é', '😀', '\'"\\%_\n'];
const VALUES = [...NUMBERS, ...TEXTS, true, false, null, [], [1, 'a'], {}, { a: 1 }, { a: 1, b: null }];
const OPERATORS = ['$eq', '$ne', '$gt', '$gte', '$lt', '$lte'];
const LABELS = [
  'a',
  'ab',
  'A',
  'a/b',
  '+',
  ' ',
  'é',
  'организация',
  '東京本社営業企画部門',
  'x'.repeat(99),
  'é'.repeat(300),
];
const DEEP = [
  'организация',
  'отдел продаж',
  'пользователи',
  'предпочтения',
  'уведомления',
  'электронная почта',
];
const texts = ['x', 'y'];
const nested = (depth: number): unknown => JSON.parse('['.repeat(depth) + ']'.repeat(depth));
const fieldsOf = (item: Item | null) => item && [item.namespace, item.key, item.value];
const outcome = (result: Promise<unknown>) => result.catch((error: unknown) => new Error(String(error)));

let seed: number;
let agreed: number;
let wrong: string[];
const random = (below: number): number => (seed = (seed * 48_271) % 2_147_483_647) % below;
const pick = <Value>(values: readonly Value[]): Value => values[random(values.length)]!;
beforeEach(() => void ([seed, agreed, wrong] = [1, 0, []]));

/** The last result is ours. */
function judge(question: unknown, results: readonly unknown[]): void {
  const theirs = results.slice(0, -1);
  if (theirs.some((one) => one instanceof Error || !isDeepStrictEqual(one, theirs[0]))) return;
  agreed++;
  const short = (value: unknown): string => inspect(value, { depth: 4, breakLength: Infinity }).slice(0, 150);
  if (!isDeepStrictEqual(results.at(-1), theirs[0]))
    wrong.push(`${short(question)}: expected ${short(theirs[0])}, got ${short(results.at(-1))}`);
}

const having = (results: readonly unknown[], member: unknown): unknown[] =>
  results.map((one) => (Array.isArray(one) ? one.includes(member) : one));

function check(atLeast: number): void {
  expect(wrong.slice(0, 20), `seed 1: ${wrong.length} of ${agreed} differ`).toEqual([]);
  expect(agreed).toBeGreaterThanOrEqual(atLeast);
}

describe.skipIf(PG_CTL === undefined)('beside PostgreSQL', () => {
  let server: ReturnType<typeof startPostgres>;
  beforeAll(() => void (server = startPostgres()));
  afterAll(() => server.stop());

  describe.each([
    ['without an index', {}],
    ['with an index', { index }],
  ])('%s', (_, options) => {
    let postgres: PostgresStore;
    let stores: BaseStore[];
    beforeEach(() => {
      postgres = PostgresStore.fromConnString(server.address, { schema: `s${randomUUID().slice(0, 8)}` });
      stores = [
        new InMemoryStore(),
        postgres,
        new AgentStateStore(client, { namespace: randomUUID(), ...options }),
      ];
    });
    afterEach(() => postgres.stop());

    const onAll = (call: (store: BaseStore) => Promise<unknown>) =>
      Promise.all(stores.map((store) => outcome(call(store))));
    /** With a query, PostgreSQL would search for words, because it has no vector index here. */
    const search = (store: BaseStore, labels: string[], filter?: Record<string, unknown>) =>
      store.search(labels, { filter, limit: 100, ...(store !== postgres && { query: 'x' }) });

    it('returns the same values', async () => {
      const wide = Object.fromEntries(Array.from({ length: 6_000 }, (_, n) => [`${n}`.padEnd(200), n]));
      const names: unknown = JSON.parse('{"":1,"__proto__":2,"a.\\"é":3}');
      for (const f of [...VALUES, 1e21, 1e300, 0.1 + 0.2, names, nested(300), LARGE, 1, wide]) {
        const results = await onAll(async (store) => {
          await store.put(['a'], 'k', { f, texts });
          return [await store.get(['a'], 'k'), ...(await search(store, ['a']))].map(fieldsOf);
        });
        judge(f, results);
      }
      check(36);
    });

    it('filters alike', async () => {
      const packed = [5, 'a'].map((f) => ({ f, g: 5, deep: nested(150) }));
      const values = [...VALUES.map((f) => ({ f, g: pick([0, 1, 5, '5', '10']) })), { g: 1 }, ...packed];
      // One value that is no number fails a comparison for all items of its namespace in PostgreSQL.
      const labelOf = (value: { f?: unknown }): string =>
        /^-?\d[\d.e-]{0,4}$|^\d+$/.test(String(value.f)) && !Array.isArray(value.f) ? 'numbers' : 'others';
      for (const [key, value] of values.entries())
        await onAll((store) => store.put([labelOf(value as object)], `${key}`, { texts, ...value }));
      const range = () => ({ [pick(OPERATORS)]: pick(NUMBERS), [pick(OPERATORS)]: pick(NUMBERS) });
      const filters = [
        ...VALUES.flatMap((one) => [
          one,
          { $in: [one, 1] },
          { $nin: [one] },
          ...OPERATORS.map((name) => ({ [name]: one })),
        ]).map((f) => ({ f })),
        ...Array.from({ length: 30 }, () => ({ f: range(), g: range() })),
      ];
      // Both stores match '' with [], by two unrelated mistakes: no operator to check, and a conversion to text.
      for (const filter of filters.filter(({ f }) => !isDeepStrictEqual(f, [])))
        for (const label of ['numbers', 'others']) {
          const results = await onAll(async (store) =>
            (await search(store, [label], filter)).map(({ key }) => key),
          );
          for (const [key, value] of values.entries())
            if (labelOf(value as object) === label) judge([filter, value], having(results, `${key}`));
        }
      check(4_000);
    });

    it('keeps long labels and keys apart', async () => {
      const places = DEEP.map((_, at): [string[], string] => [DEEP.slice(0, at + 1), 'частота рассылки']);
      while (places.length < 50)
        places.push([
          [...pick(places)[0].slice(0, random(9)), pick(LABELS), pick(LABELS)],
          pick([...LABELS, '', '.', 'a:b']),
        ]);
      // Ids just below and above the longest one.
      for (const length of [50, 82, 83, 84])
        places.push([[...Array<string>(4).fill('y'.repeat(99)), 'y'.repeat(20)], 'k'.repeat(length)]);
      const below = (labels: string[]) =>
        onAll(async (store) => new Set((await search(store, labels)).map(fieldsOf)));
      for (const [n, place] of places.entries())
        judge(place, await onAll((store) => store.put(...place, { n, texts, large: n >= 52 ? LARGE : '' })));
      for (const [labels, key] of places) {
        const start = labels.slice(0, 1 + random(labels.length));
        const listing = pick([
          { prefix: start },
          { prefix: ['*', ...start.slice(1)] },
          { suffix: labels.slice(-2) },
        ]);
        judge([labels, key], await onAll(async (store) => fieldsOf(await store.get(labels, key))));
        judge(start, await below(start));
        judge(listing, await onAll(async (store) => new Set(await store.listNamespaces(listing))));
      }
      for (const place of places.filter((_, at) => at % 2 === 1))
        await onAll((store) => store.delete(...place));
      judge('after deletions', await below(DEEP.slice(0, 1)));
      check(200);
    });
  });

  it('filters metadata like the PostgreSQL saver', async () => {
    const postgres = PostgresSaver.fromConnString(server.address);
    await postgres.setup();
    const savers: BaseCheckpointSaver[] = [new MemorySaver(), postgres, emptySaver().saver];
    const values = [...VALUES, { a: { b: 1, c: 2 } }, { a: { b: 1 } }, [1], [{ a: 1, b: 2 }], [{ a: 1 }]];
    for (const [step, fields] of [...values.map((f) => ({ f })), {}].entries())
      for (const saver of savers)
        await saver.put(THREAD, emptyCheckpoint(), { ...METADATA, step, ...fields }, {});
    for (const f of values) {
      const results = await Promise.all(
        savers.map(async (saver) => {
          const steps: unknown[] = [];
          for await (const { metadata } of saver.list(THREAD, { filter: { f } })) steps.push(metadata?.step);
          return steps.sort();
        }),
      );
      judge(f, results.slice(1));
      for (let step = 0; step <= values.length; step++) judge([f, step], having(results, step));
    }
    await postgres.end();
    check(1_000);
  });
});
