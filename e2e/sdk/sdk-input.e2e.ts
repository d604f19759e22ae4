import {
  type ChangeEvent,
  Client,
  ConfigurationError,
  type Namespace,
} from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';

const HIGH = '🎉'.slice(0, 1);
const LOW = '🎉'.slice(1);

/** Goal: missing values, cut text and old programs have no silent effects. Method: calls against a real node. */
describe('the SDK', () => {
  const scratch = new Scratch();
  let url: string;
  let notes: Namespace;
  let number = 0;
  beforeAll(async () => {
    url = (await scratch.start({ dataDir: await scratch.folder() })).url;
  });
  beforeEach(async () => {
    notes = new Client(url, { token: null }).namespace(`agent://input-${++number}`);
    await notes.put({ id: 'a', type: 'note', tags: { user: 'ada' }, body: { user: 'ada', text: 'hello' } });
  });
  afterAll(() => scratch.clear());

  const strictCalls = (filter: object): Promise<unknown>[] => [
    notes.deleteMatching(filter),
    notes.erase(filter),
    notes.claim({ filter }),
    notes.work(() => Promise.resolve(), { filter, signal: AbortSignal.abort() }),
    notes.search({ text: 'hello', filter }),
  ];
  async function expectRefused(calls: readonly Promise<unknown>[]): Promise<void> {
    const outcomes = await Promise.all(calls.map((call) => call.catch((error: unknown) => error)));
    expect(outcomes).toEqual(calls.map(() => expect.any(ConfigurationError) as unknown));
  }

  test.each<object>([
    { prefix: undefined },
    { type: 'note', tags: null },
    { type: undefined },
    { where: undefined },
  ])('refuses the filter %p, except in plain reads', async (filter) => {
    await expectRefused(strictCalls(filter));
    expect([await notes.count(filter), (await notes.query(filter).all()).length]).toEqual([1, 1]);
    await using mirror = notes.mirror(filter);
    await mirror.ready;
    expect(mirror.size).toBe(1);
  });

  test.each<object>([
    { type: 'note', tags: { user: undefined } },
    { tags: { user: null } },
    { type: 'note', tags: new Map([['user', 'bob']]) },
    { type: 'note', id: { gte: 'a', lt: undefined } },
    { type: 'note', where: { '$.user': undefined } },
    { type: 'note', where: { '$.user': () => 'bob' } },
    { where: { '$.user': { exists: true, eq: undefined } } },
    { where: { '$.user': { in: ['bob', undefined] } } },
  ])('refuses the filter %p in every call', (filter) =>
    expectRefused([
      ...strictCalls(filter),
      notes.query(filter).all(),
      notes.count(filter),
      notes.watch({ ...filter, initial: true }).next(),
      notes.mirror(filter).ready,
    ]),
  );

  test('refuses a claim, deletion or check whose condition is missing', () =>
    expectRefused([
      notes.claim({ filter: undefined }),
      notes.delete('a', { ifMatch: undefined }),
      notes.batch([{ op: 'delete', id: 'a', if_match: undefined }]),
      notes.batch([{ op: 'check', id: 'a', if_match: undefined }]),
    ]));

  test('accepts omitted arguments of reads and writes, and null in where', async () => {
    await notes.put({ id: 'b', body: { user: null } }, { ifMatch: undefined, lease: undefined });
    await notes.batch([{ op: 'patch', id: 'b', patch: {}, if_match: undefined }]);
    expect(await notes.list({ prefix: undefined }).all()).toHaveLength(2);
    expect(await notes.search({ text: 'hello', filter: undefined })).toHaveLength(1);
    expect(await notes.query({ where: { '$.user': null } }).all()).toMatchObject([{ id: 'b' }]);
  });

  test('replaces half of a character in bodies, tags and conditions, and refuses it in ids', async () => {
    const text = `🎉 \\ud83c \\${HIGH}`;
    const stored = await notes.put({ id: 'b', body: { text, [LOW]: 1 }, tags: { text } });
    const repaired = '🎉 \\ud83c \\\ufffd';
    expect(stored).toMatchObject({ body: { text: repaired, '\ufffd': 1 }, tags: { text: repaired } });
    expect(await notes.count({ tags: { text }, where: { '$.text': text } })).toBe(1);
    await expect(notes.batch([{ op: 'put', id: HIGH }])).rejects.toThrow('half of a character');
  });

  test('joins the characters of a text that is cut at every unit', async () => {
    const text = '\n\n🎉🎉 é 👩‍👧\r\n';
    const stream = await notes.stream<string>('s').create({ contentType: 'text/plain' });
    for (const unit of text.split('')) await stream.append(unit);
    await stream.appendAll([...text.split(''), '', HIGH]);
    await stream.append('!');
    await stream.append(HIGH);
    await stream.close();
    let read = '';
    for await (const part of stream) read += part;
    expect(read).toBe(`${text}${text}\ufffd!\ufffd`);
  });

  test.each([false, true])(
    'adds the last version that matched to LEAVE (shared: %s)',
    async (shareWatches) => {
      const after = (await notes.put({ id: 'other' })).commit_seq;
      await using mirror = notes.mirror({ type: 'note' });
      await mirror.ready;
      const mirrored: ChangeEvent[] = [];
      mirror.subscribe((event) => mirrored.push(event));
      await notes.put({ id: 'b', type: 'note', body: 'b' });
      await notes.batch(['a', 'b'].map((id) => ({ op: 'put', id, type: 'archived' })));
      const watched: ChangeEvent[] = [];
      for await (const event of new Client(url, { token: null, shareWatches }).watch(notes.name, {
        type: 'note',
        after,
      }))
        if (watched.push(event) === 3) break;
      await until('the changes of the mirror', () => mirrored.length === 3);
      const expected = [
        { type: 'PUT', id: 'b' },
        { type: 'LEAVE', id: 'a', body: { user: 'ada' }, object: { type: 'note' } },
        { type: 'LEAVE', id: 'b', body: 'b', object: { type: 'note' } },
      ];
      expect([watched, mirrored]).toMatchObject([expected, expected]);
    },
  );
});
