import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import fc from 'fast-check';
import { type SearchSettings, VECTOR_METRICS, type VectorMetric, type WhereCondition } from '#contracts';
import { parseWhere } from '#state-machine';
import { sharedFolder } from '#testkit';
import { IndexedObjects, type TestQuery } from '../testing/indexed-objects';
import { Segment } from './segments/segment';

/** Goal: an index ranks the right objects first. Method: examples, judged queries, and comparisons with full scans. */
const indexOf = (bodies: Readonly<Record<string, unknown>>, settings: SearchSettings = {}) =>
  new IndexedObjects(settings).change(Object.entries(bodies));
const find = (index: IndexedObjects, query: TestQuery) => index.find(query);
const ids = (index: IndexedObjects, query: TestQuery) => find(index, query).map(({ id }) => id);
const base64 = (vector: number[]) => Buffer.from(new Float32Array(vector).buffer).toString('base64');
const vectors = (dimensions: number, metric: VectorMetric = 'cosine') => ({
  vector: { path: '$.v', dimensions, metric },
});

describe('text', () => {
  const index = indexOf({
    allergy: 'Ada has allergies to peanuts',
    pea: 'Bob grows a green pea',
    cafe: { nested: ['Ein Café in der Straße'] },
    chinese: '我对花生过敏',
    japanese: '東京で寿司を食べました',
    thai: 'ฉันชอบกินข้าว',
    russian: 'Привет, Мир',
    hamlet: 'to be or not to be',
  });

  it.each([
    ['PEANUT allergy', ['allergy']],
    ['pea', ['pea', 'allergy']],
    ['pea ', ['pea']],
    ['allergie', ['allergy']],
    ['pean green', ['pea']],
    ['cafe', ['cafe']],
    ['STRASSE', ['cafe']],
    ['花生', ['chinese']],
    ['寿司', ['japanese']],
    ['ชอบ', ['thai']],
    ['мир', ['russian']],
    ['to peanuts', ['allergy']],
    ['not to be', ['hamlet', 'allergy']],
    ['nested constructor __proto__', []],
    ['?!', []],
  ])('%j finds %j', (text, expected) => {
    expect(ids(index, { text })).toEqual(expected);
  });

  const languages = indexOf({
    tea: '用户喜欢喝乌龙茶',
    university: '他在清华大学读书',
    student: '大家都是学生',
    city: '客户住在北京',
    coffee: 'iPhoneでアイスコーヒーを注文した',
    code: 'コードのレビュー',
    rice: 'ฉันชอบข้าวผัดกุ้ง',
    news: 'อ่านข่าวทุกวัน',
    school: '서울대학교에서 API를 배웠다',
    home: '집은 멀다',
    company: '회사 사람',
    book: 'قرأتُ وبالكِتَابِ',
    arabicSchool: 'مدرسة أحمد',
    house: 'וּבַבַּיִת שָׁלוֹם',
    camel: 'call fetchInvoiceTotal on the HTTPServer for URLs',
    snake: 'parse_user_name',
    german: 'größeÄndern',
    strokes: 'Łódź Tromsø đường sœur Þór',
  });

  it.each([
    ['茶', ['tea']],
    ['大学', ['university']],
    ['北京市 天气', ['city']],
    ['コーヒー', ['coffee']],
    ['ｺｰﾄﾞ', ['code']],
    ['注文の', ['coffee']],
    ['iphone', ['coffee']],
    ['ข้าว', ['rice']],
    ['학교 ', ['school']],
    ['서울은', ['school']],
    ['학교를'.normalize('NFD'), ['school']],
    ['api ', ['school']],
    ['집에서', ['home']],
    ['사과', []],
    ['كتاب ', ['book']],
    ['الكتاب', ['book']],
    ['المدرسه', ['arabicSchool']],
    ['احمد', ['arabicSchool']],
    ['בית ', ['house']],
    ['הבית', ['house']],
    ['שלום', ['house']],
    ['invoices ', ['camel']],
    ['fetch_invoice_total', ['camel']],
    ['fetchinvoicetotal', ['camel']],
    ['fetchInv', ['camel']],
    ['server ', ['camel']],
    ['ls ', []],
    ['userName', ['snake']],
    ['andern ', ['german']],
    ...['lodz', 'tromso', 'duong', 'soeur', 'thor'].map((text): [string, string[]] => [text, ['strokes']]),
  ])('%j finds %j inside words, or without marks', (text, expected) => {
    expect(ids(languages, { text })).toEqual(expected);
  });

  it('ranks a whole name or word above its parts', () => {
    const ranked = indexOf({ a: 'getUser', b: 'userGet', c: '北京的大学', d: '北京大学的' });
    expect(ids(ranked, { text: 'userGet ' })).toEqual(['b', 'a']);
    expect(ids(ranked, { text: '北京大学' })).toEqual(['d', 'c']);
  });

  it.each([
    ['大学', '他在清华<mark>大学</mark>读书'],
    ['コーヒー', 'iPhoneでアイス<mark>コーヒー</mark>を注文した'],
    ['invoice total', 'call <mark>fetchInvoiceTotal</mark> on the HTTPServer for URLs'],
  ])('marks %j once', (text, expected) => {
    expect(find(languages, { text, highlight: true })[0]!.highlights).toEqual([expected]);
  });

  it('prefers rare words and short texts', () => {
    const ranked = indexOf({ a: 'red car on a long road', b: 'red car', c: 'blue car', d: 'red bus' });
    expect(ids(ranked, { text: 'red blue' })).toEqual(['c', 'b', 'd', 'a']);
  });

  it('marks matches in fragments, and escapes the rest', () => {
    const text = `<b>Peanuts</b> & ${'filler '.repeat(60)}one peanut.`;
    const [first, second, ...rest] = find(indexOf({ a: text }), { text: 'peanut', highlight: true })[0]!
      .highlights!;
    expect(first).toMatch(/^&lt;b&gt;<mark>Peanuts<\/mark>&lt;\/b&gt; &amp;( filler)+…$/);
    expect(second).toMatch(/^…(filler )+one <mark>peanut<\/mark>\.$/);
    expect(rest).toEqual([]);
  });

  const folder = sharedFolder('search', __dirname);
  if (folder === undefined) it.skip('left out: the Cranfield collection is not available', () => undefined);
  else
    it('reaches an nDCG@10 of 0.377 on the Cranfield collection', () => {
      type Line = { id: string; text: string; relevant: Record<string, number> };
      const read = (name: string) =>
        JSON.parse(
          `[${readFileSync(path.join(folder, name), 'utf8').trim().replaceAll('\n', ',')}]`,
        ) as Line[];
      const documents = Object.fromEntries(read('documents.jsonl').map((one) => [one.id, one]));
      const cranfield = indexOf(documents, { text: ['$.title', '$.text'] });
      const gain = (grades: number[]) =>
        grades.slice(0, 10).reduce((sum, grade, rank) => sum + (2 ** grade - 1) / Math.log2(rank + 2), 0);
      const scores = read('queries.jsonl').map(({ text, relevant }) => {
        const found = ids(cranfield, { text }).map((id) => relevant[id] ?? 0);
        return gain(found) / gain(Object.values(relevant).sort().reverse());
      });
      expect(scores.reduce((sum, score) => sum + score) / scores.length).toBeGreaterThan(0.377);
    });
});

describe('vectors', () => {
  const dot = (left: number[], right: number[]) => left.reduce((sum, one, at) => sum + one * right[at]!, 0);
  const SCORES: Record<VectorMetric, typeof dot> = {
    dot,
    cosine: (left, right) => dot(left, right) / Math.hypot(...left) / Math.hypot(...right),
    euclidean: (left, right) => 1 / (1 + Math.hypot(...left.map((one, at) => one - right[at]!))),
  };

  it.each(VECTOR_METRICS)('equal a full scan by %s, even if quantizing loses their differences', (metric) => {
    const small = fc.array(fc.integer({ min: -9, max: 9 }), { minLength: 20, maxLength: 20 });
    const many = fc.array(small, { minLength: 150, maxLength: 200 });
    const check = (tails: number[][], outlier: number): void => {
      const [query = [], ...all] = tails.map((tail) => [outlier, ...tail]);
      const index = indexOf(Object.fromEntries(all.map((v, id) => [id, { v }])), vectors(21, metric));
      const expected = all.map((one) => SCORES[metric](query, one)).sort((left, right) => right - left);
      for (const isNarrow of [false, true]) {
        const found = index.find({ vector: query, limit: 5 }, isNarrow).map(({ score }) => score);
        expect(found).toEqual(expected.slice(0, 5).map((score): unknown => expect.closeTo(score, 6)));
      }
    };
    fc.assert(fc.property(many, fc.constantFrom(1, 1_000), check), {
      seed: 1,
      numRuns: 20,
      endOnFailure: true,
    });
  });

  it("don't overflow with the most dimensions", () => {
    const all = (value: number) => Array<number>(4_096).fill(value);
    const index = indexOf({ a: { v: all(0) }, b: { v: all(-1) }, c: { v: all(3e38) } }, vectors(4_096));
    for (const exact of [true, false])
      expect(find(index, { vector: all(1), limit: 1, exact })).toMatchObject([{ id: 'c', score: 1 }]);
  });

  it.each(VECTOR_METRICS)(
    'that exceed the memory are found by their signs, with exact scores by %s',
    (metric) => {
      let seed = 1;
      const normal = () =>
        [1, 2, 3].reduce((sum) => sum + (seed = (seed * 48_271) % 0x7fff_ffff) / 2 ** 30 - 1, 0);
      // Like embeddings, they share a direction, and a few dimensions are much larger than the others.
      const next = () => Array.from({ length: 200 }, (_, at) => 2 + normal() * (at % 50 === 0 ? 5 : 1));
      const bodies = Array.from({ length: 1_500 }, (_, id) => [`${id}`, { v: base64(next()) }] as const);
      const index = new IndexedObjects(vectors(200, metric), 500_000).change(bodies);
      let shared = 0;
      for (const vector of Array.from({ length: 10 }, next)) {
        const best = index.find({ vector }, true).map(({ id, score }) => `${id} ${score}`);
        expect(find(index, { vector, exact: true }).map(({ id, score }) => `${id} ${score}`)).toEqual(best);
        shared += find(index, { vector }).filter(({ id, score }) => best.includes(`${id} ${score}`)).length;
        expect(index.reads).toBeLessThan(500);
      }
      expect(shared).toBeGreaterThanOrEqual(97);
      expect(index.indexes.store.bytes).toBeLessThanOrEqual(500_000);
    },
  );

  describe.each(VECTOR_METRICS)('with a large common part, by %s,', (metric) => {
    let seed = 1;
    const random = () =>
      Array.from({ length: 96 }, () => (seed = (seed * 48_271) % 0x7fff_ffff) / 2 ** 30 - 1);
    const centers = [random(), random(), random()] as const;
    const near = (center: number[]) => random().map((value, at) => value + 12 * center[at]!);
    const drifted = (share: number) => centers[0].map((value, at) => value + share * centers[1][at]!);
    afterEach(() => jest.restoreAllMocks());

    it.each([
      ['one center', () => centers[0], 400],
      ['a drifting center', (id: number) => drifted(id / 3_000), 400],
      ['three clusters', (id: number) => centers[id % 3]!, 600],
    ])('are not all read: %s', (_, centerOf, mostRows) => {
      const index = new IndexedObjects(vectors(96, metric));
      // The first segments have one vector each. Merges and a purge then move the center.
      for (let id = 0; id < 1_500; id++) {
        index.change([[`${id}`, { v: base64(near(centerOf(id))) }]]);
        if (id < 70 || id % 100 === 0) index.save();
      }
      index.change([['0']]);
      while (index.indexes.purge('vector', 1));
      const readPart = jest.spyOn(Segment.prototype, 'readPart');
      for (const vector of [1, 701, 1_401].map((id) => near(centerOf(id)))) {
        const best = index.find({ vector, limit: 3 }, true);
        for (const exact of [true, false]) {
          readPart.mockClear();
          expect(find(index, { vector, limit: 3, exact })).toEqual(best);
          expect(index.reads).toBeLessThan(30);
          expect(readPart.mock.calls.length).toBeLessThan(mostRows);
        }
      }
    });
  });

  it('are ruled out by cached byte codes before an approximate search reads their fine codes', () => {
    let seed = 1;
    const random = () =>
      Array.from({ length: 96 }, () => (seed = (seed * 48_271) % 0x7fff_ffff) / 2 ** 30 - 1);
    const index = new IndexedObjects(vectors(96));
    index.change(Array.from({ length: 1_500 }, (_, id) => [`${id}`, { v: base64(random()) }]));
    index.save();
    const query = { vector: random(), limit: 3 };
    const best = find(index, { ...query, exact: true });
    const readPart = jest.spyOn(Segment.prototype, 'readPart');
    const found = find(index, { ...query, exact: false });
    const reads = readPart.mock.calls.length;
    readPart.mockRestore();
    expect(found).toEqual(best);
    expect(reads).toBeLessThan(20);
  });

  it('can be base64, which is never text', () => {
    const [short, long] = [base64([1, 0.5]), base64(Array.from({ length: 16 }, (_, at) => Math.sin(at + 1)))];
    const digest = createHash('sha512').update('a').digest('hex');
    const index = indexOf({ a: { v: short, other: long }, b: { v: [0, 1], digest } }, vectors(2));
    expect(ids(index, { vector: [1, 0] })).toEqual(['a', 'b']);
    expect(ids(index, { text: `${short} ${long} ${digest}` })).toEqual(['b']);
  });

  it('that are equal, and equal texts, are not all read', () => {
    const bodies = Array.from(
      { length: 900 },
      (_, id) => [`${1_899 - id}`, { t: 'nut', v: [1, 2] }] as const,
    );
    const index = new IndexedObjects(vectors(2), 300_000).change(bodies);
    for (const query of [{ vector: [2, 1] }, { text: 'nut' }]) {
      expect(ids(index, { ...query, limit: 2 })).toEqual(['1000', '1001']);
      expect(index.reads).toBeLessThan(20);
    }
  });

  it('of the wrong form leave an object to text search', () => {
    const bodies = {
      a: { v: [1], t: 'x' },
      b: { v: [1, '2'] },
      c: null,
      d: { v: [1e300, 1] },
      e: { v: [0, 1] },
      f: { v: base64([NaN, 1]) },
      g: { v: `!${base64([1, 1]).slice(1)}` },
    };
    expect(ids(indexOf(bodies, vectors(2)), { vector: [1, 0] })).toEqual(['e']);
    expect(ids(indexOf(bodies, vectors(2)), { text: 'x' })).toEqual(['a']);
  });
});

it('ranks matches of both kinds first, and explains their scores', () => {
  const bodies = {
    both: { t: 'nut', v: [5, 1] },
    near: { v: [1, 0] },
    word: { t: 'nut' },
    far: { v: [-1, 0] },
  };
  const hits = find(indexOf(bodies, vectors(2)), { text: 'nut', vector: [1, 0], explain: true });
  expect(hits.map(({ id }) => id)).toEqual(['both', 'near', 'word', 'far']);
  for (const { score, explanation: { text, vector } = {} } of hits)
    expect(score).toBe((text?.contribution ?? 0) + (vector?.contribution ?? 0));
});

it('raises a result that resembles the best one', () => {
  const others = Object.fromEntries(Array.from({ length: 38 }, (_, id) => [id, { v: [10, -9] }]));
  const index = indexOf({ best: { t: 'nut', v: [1, 1] }, similar: { v: [9, 10] }, ...others }, vectors(2));
  expect(ids(index, { text: 'nut', vector: [1, 0], limit: 2 })).toEqual(['best', 'similar']);
});

it.each([false, true])('hides objects that have expired but are not deleted yet; narrow: %s', (isNarrow) => {
  const index = indexOf({});
  for (const ms of [1_000, 1_001])
    index.change([[`${ms}`, 'nut', { expires_at: new Date(ms).toISOString() }]]);
  expect(index.find({ text: 'nut', limit: 1 }, isNarrow)).toMatchObject([{ id: '1001' }]);
});

it('filters by the current values of objects, and reads only those that match', () => {
  const index = indexOf({});
  for (let round = 0; round < 4; round++) {
    const users = Array.from({ length: 60 }, (_, id) => `${(id + round) % 6}`);
    index.change(users.map((user, id) => [`${id}`, { text: 'nut', user }, { tags: { user }, type: user }]));
    for (const user of new Set(users)) {
      const expected = users.flatMap((one, id) => (one === user ? `${id}` : [])).sort();
      const where = [{ text: '$.user', path: ['user'], operator: 'eq', value: user }] as const;
      for (const filter of [{ tags: { user } }, { type: user }, { where }])
        expect([ids(index, { text: 'nut', filter }), index.reads]).toEqual([expected, 10]);
    }
  }
  expect(ids(index, { text: 'nut', filter: { prefix: '5', type: '2' } })).toEqual(['5', '53', '59']);
});

it('applies any where as a comparison of all objects does', () => {
  const leaf = fc.constantFrom<unknown>(1, 2, 'x', 'y'.repeat(70), null, [1], ['x', { a: 1 }], {});
  const record = (value: fc.Arbitrary<unknown>) => fc.record({ a: value, b: leaf }, { requiredKeys: [] });
  const nested = [1, 2, 3, 4].reduce((inner) => fc.oneof(leaf, record(inner), record(inner)), leaf);
  const wide = Object.fromEntries(Array.from({ length: 40 }, (_, at) => [`f${at}`, at]));
  const body = fc
    .tuple(fc.constantFrom({}, {}, wide), record(nested))
    .map(([one, other]) => ({ t: 'nut', ...one, ...other }));
  const path = fc.array(fc.constantFrom('.a', '.a', '.b', '[0]'), { minLength: 1, maxLength: 5 });
  const test = fc.oneof(
    fc.record({ eq: leaf }),
    fc.record({ ne: leaf }),
    fc.record({ exists: fc.boolean() }),
    fc.constant({ gt: 1 }),
  );
  const index = indexOf(Object.fromEntries(fc.sample(body, { seed: 1, numRuns: 80 }).entries()));
  const property = fc.property(path, test, (steps, operators) => {
    const { conditions: where } = parseWhere({ [`$${steps.join('')}`]: operators }) as {
      conditions: readonly WhereCondition[];
    };
    const query = { text: 'nut', filter: { where }, limit: 30 };
    expect(index.find(query)).toEqual(index.find(query, true));
  });
  fc.assert(property, { seed: 1, numRuns: 100, endOnFailure: true });
});
