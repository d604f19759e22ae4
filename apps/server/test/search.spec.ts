import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

let test: TestServer;

/** Writes through the engine, which also accepts objects that exceed the limit of a request. */
async function store(ns: string, id: string, body: unknown, tags = {}): Promise<void> {
  const put = { op: 'put', id, type: 'note', bodyJson: JSON.stringify(body), tags, parents: [] } as const;
  await test.engine.write({ kind: 'write', ns, operations: [put] }, { timeoutMs: 60_000 });
}

/** Goal: the search request does what its fields say. Method: a real server and search thread over HTTP. */
describe('a search', () => {
  const token = mint(claims({ ns: ['notes', 'plain', 'admin://global'], ops: ['GET', 'ADMIN'] }));
  const search = (json: object, ns = 'notes', as = token) =>
    test.send('POST', `/v1/${ns}/search`, { json, token: as });
  const objects = async (json: object, ns?: string) =>
    (await search(json, ns)).json<{ object: { id: string; body: unknown } }[]>().map(({ object }) => object);
  const configure = (json: unknown) =>
    test.send('PUT', '/admin/namespaces/notes', { json: { search: json }, token });

  beforeAll(async () => {
    test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
    await configure({ text: ['$.text'], vector: { path: '$.v', dimensions: 2 } });
    for (let n = 0; n < 300; n++)
      await store('notes', `n-${n}`, { text: 'peanut', v: [0.1, n], n, other: 'kiwi' }, { user: `u${n}` });
  });

  it('returns the vector only if fields names it, and then unchanged', async () => {
    const bodyOf = async (fields?: string[]) => (await objects({ vector: [1, 0], fields }))[0]?.body;
    expect(await bodyOf()).toEqual({ text: 'peanut', n: 0, other: 'kiwi' });
    expect(await bodyOf(['n'])).toEqual({ n: 0 });
    expect(await bodyOf(['n', 'v'])).toEqual({ n: 0, v: [0.1, 0] });
  });

  it.each([{ tags: { user: 'u299' } }, { prefix: 'n-299', type: 'note' }, { where: { '$.n': { gt: 298 } } }])(
    'finds the only match of %j, however low its score is',
    async (filter) => {
      for (const query of [{ text: 'peanut' }, { vector: [1, 0] }, { text: 'peanut', vector: [1, 0] }])
        expect(await objects({ filter, ...query })).toMatchObject([{ id: 'n-299' }]);
    },
  );

  it('accepts vectors as base64, in objects and queries, once all nodes do', async () => {
    const vector = Buffer.from(Float32Array.of(-1, -2).buffer).toString('base64');
    await store('notes', 'encoded', { v: vector });
    for (const filter of [{}, { prefix: 'enc' }])
      expect(await objects({ vector, filter, limit: 1, exact: true })).toMatchObject([
        { id: 'encoded', body: {} },
      ]);
    expect(await objects({ vector, limit: 1, fields: ['v'] })).toMatchObject([{ body: { v: vector } }]);
    const level = jest.spyOn(test.engine, 'commandLevel', 'get').mockReturnValue(7);
    expect((await search({ vector })).text).toContain('until all nodes of the cluster are upgraded');
    level.mockRestore();
  });

  it('covers the configured paths, or all strings without settings', async () => {
    expect(await objects({ text: 'kiwi' }, 'plain')).toEqual([]);
    await store('plain', 'a', { other: 'kiwi' });
    expect(await objects({ text: 'kiwi peanut' }, 'plain')).toMatchObject([{ id: 'a' }]);
    expect(await objects({ text: 'kiwi' })).toEqual([]);
    expect((await search({ vector: [1] }, 'plain')).text).toContain('PUT /admin/namespaces/{ns}/search');
  });

  it('returns and compares numbers as they were written', async () => {
    const bodyJson = '{"text":"id","v":[1.0,1e-05],"id":1187340923451236419,"share":1.0}';
    const reader = mint(claims({ ns: 'numbers', ops: ['PUT', 'GET'] }));
    await test.send('PUT', '/v1/numbers/objects/a', { body: `{"body":${bodyJson}}`, token: reader });
    const found = async (json: object) => (await search(json, 'numbers', reader)).text;
    const byVector = { vector: [1, 0], vector_field: { path: '$.v' } };
    for (const query of [{ text: 'id' }, byVector, { fields: ['id', 'share'], ...byVector }])
      expect(await found(query)).toContain('"id":1187340923451236419,"share":1.0}');
    expect(await found({ text: 'id', filter: { where: { '$.id': 1187340923451236400 } } })).toBe('[]');
  });

  it('can name a vector field, which changes neither the settings nor other searches', async () => {
    const tenant = mint(claims({ ns: 'own', ops: ['GET'] }));
    const bodies = async (json: object) =>
      (await search(json, 'own', tenant))
        .json<{ object: { body: unknown } }[]>()
        .map(({ object }) => object.body);
    await store('own', 'a', { text: 'fig', v: [1, 0], w: [0] });
    await store('own', 'b', { text: 'date', v: [0, 1], w: [5] });
    expect(await bodies({ vector: [0, 1], vector_field: { path: '$.v' }, limit: 1 })).toEqual([
      { text: 'date', w: [5] },
    ]);
    expect(
      await bodies({ vector: [1], vector_field: { path: '$.w', metric: 'euclidean' }, limit: 1 }),
    ).toEqual([{ text: 'fig', v: [1, 0] }]);
    expect(await bodies({ text: 'fig' })).toEqual([{ text: 'fig', v: [1, 0], w: [0] }]);
    expect(test.engine.namespaces.settings('own')).toBeUndefined();
    expect((await search({ vector: [], vector_field: { path: '$.v' } }, 'own', tenant)).text).toContain(
      '1 to 4096',
    );
    expect((await search({ vector: [1], vector_field: { path: 'v[' } }, 'own', tenant)).text).toContain(
      'JSONPath',
    );
    await test.engine.namespaces.setSearch('own', { text: [] });
    expect((await search({ vector: [0, 1], vector_field: { path: '$.v' } }, 'own', tenant)).status).toBe(400);
  });

  it('can name only the vector field of the settings, if they have one', async () => {
    expect(await objects({ vector: [1, 0], vector_field: { path: '$.v' }, limit: 1 })).toMatchObject([
      { id: 'n-0' },
    ]);
    expect((await search({ vector: [1, 0], vector_field: { path: '$.w' } })).text).toContain(
      'have the path $.v',
    );
  });

  it('needs GET in the namespace', async () => {
    expect((await search({ text: 'a' }, 'other')).json()).toMatchObject({ code: 'namespace_denied' });
    const writer = mint(claims({ ns: 'notes', ops: ['PUT', 'WATCH'] }));
    expect((await search({ text: 'a' }, 'notes', writer)).json()).toMatchObject({ code: 'operation_denied' });
  });

  it('limits the size of results, and the work of a filter', async () => {
    for (let n = 0; n < 10; n++) await store('plain', `${n}`, { text: 'large'.padEnd(1_000_000) });
    expect((await search({ text: 'large' }, 'plain')).status).toBe(413);
    expect(await objects({ text: 'large', fields: [] }, 'plain')).toHaveLength(10);
    const filter = { where: { '$.text': { ne: [], eq: [] } } };
    expect((await search({ text: 'large', filter }, 'plain')).text).toContain('compares too much');
  });

  it.each([
    ['text', {}],
    ['text', { text: 'x'.repeat(8_193) }],
    ['vector', { vector: [1] }],
    ['vector', { vector: [0, 0] }],
    ['vector', { vector: [1, null] }],
    ['vector', { vector: 'AACAPwAAgD8A' }],
    ['vector', { vector: 'not base64!' }],
    ['exact', { vector: [1, 0], exact: 'yes' }],
    ['filter', { text: 'a', filter: { where: { n: 1 } } }],
    ['limit', { text: 'a', limit: 1_001 }],
  ])('rejects an invalid %s', async (field, json) => {
    expect((await search(json)).json()).toMatchObject({ status: 400, errors: [{ field }] });
  });

  it.each([
    'text',
    { text: ['text'] },
    { texts: [] },
    { vector: { path: '$.v' } },
    { vector: { path: '$', dimensions: 2 } },
    { vector: { path: '$.v', dimensions: 4_097 } },
    { vector: { path: '$.v', dimensions: 2, metric: 'near' } },
  ])('rejects the settings %j', async (json) => {
    expect((await configure(json)).json()).toMatchObject({ status: 400, errors: [{ field: 'search' }] });
  });
});
