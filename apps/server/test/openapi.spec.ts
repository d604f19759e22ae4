import { get } from 'node:http';
import { type TestServer, startTestServer } from './test-server';

interface Schema {
  readonly $ref?: string;
  readonly allOf?: readonly [Schema];
  readonly type?: string;
  readonly items?: Schema;
  readonly properties?: Record<string, Schema>;
  readonly required?: readonly string[];
  readonly nullable?: boolean;
  readonly example?: unknown;
}
interface Operation {
  readonly summary?: string;
  readonly parameters?: readonly { name: string; in: string; schema?: Schema }[];
  readonly requestBody?: { content: Record<string, { schema: Schema }> };
  readonly responses: Record<string, { content?: Record<string, { schema: Schema }> }>;
  readonly security?: unknown;
}
interface Document {
  readonly openapi: string;
  readonly paths: Record<string, Record<string, Operation>>;
  readonly components: { schemas: Record<string, Schema>; securitySchemes: Record<string, unknown> };
}

let test: TestServer;
let document: Document;
/** Fencing token of the lease that the examples acquire, renew and release. */
let token = 0;
beforeAll(async () => {
  test = await startTestServer();
  document = (await test.send('GET', '/openapi.json')).json<Document>();
});

const resolve = (schema: Schema): Schema =>
  schema.$ref ? (document.components.schemas[schema.$ref.split('/').at(-1) ?? ''] ?? {}) : schema;

/** Returns the deviations of a value from its schema. */
function differences(schema: Schema, value: unknown, path = '$'): string[] {
  if (schema.allOf) return schema.nullable && value === null ? [] : differences(schema.allOf[0], value, path);
  const { type, properties, required = [], items, nullable = false } = resolve(schema);
  if (value === null && nullable) return [];
  if (properties) {
    if (typeof value !== 'object' || value === null) return [`${path} is not an object`];
    const unknown = Object.keys(value).filter((key) => !(key in properties));
    const missing = required.filter((key) => !(key in value));
    return [
      ...unknown.map((key) => `${path}.${key} is not documented`),
      ...missing.map((key) => `${path}.${key} is missing`),
      ...Object.entries(value).flatMap(([key, member]) =>
        key === 'body' ? [] : differences(properties[key] ?? {}, member, `${path}.${key}`),
      ),
    ];
  }
  if (type === 'array') {
    if (!Array.isArray(value)) return [`${path} is not an array`];
    return value.flatMap((item, index) => differences(items ?? {}, item, `${path}[${index}]`));
  }
  if (type === 'integer') return Number.isInteger(value) ? [] : [`${path} is not an integer`];
  if (type === 'string') return typeof value === 'string' ? [] : [`${path} is not a string`];
  if (type === 'boolean') return typeof value === 'boolean' ? [] : [`${path} is not a boolean`];
  return [];
}

/** Builds a request only from the examples of the document. */
function exampleOf(path: string, operation: Operation) {
  const parameters = operation.parameters ?? [];
  let url = path;
  const query: string[] = [];
  for (const { name, in: place, schema } of parameters) {
    const example = schema?.example;
    const text = String(example);
    if (place === 'path') url = url.replace(`{${name}}`, encodeURIComponent(text));
    if (place === 'query' && example !== undefined) query.push(`${name}=${encodeURIComponent(text)}`);
  }
  const [[mediaType, { schema }] = ['', {}]] = Object.entries(operation.requestBody?.content ?? {}) as [
    [string, { schema?: Schema }]?,
  ];
  const properties = schema ? (resolve(schema).properties ?? {}) : {};
  const body = Object.fromEntries(
    Object.entries(properties).flatMap(([key, { example }]) =>
      example === undefined ? [] : [[key, example]],
    ),
  );
  return {
    url: query.length > 0 ? `${url}?${query.join('&')}` : url,
    body: schema ? body : undefined,
    mediaType,
  };
}

/** All operations with a JSON response or none, in an order in which their examples work. */
const OPERATIONS = [
  ['put', '/v1/{ns}/objects/{id}'],
  ['post', '/v1/{ns}/objects'],
  ['patch', '/v1/{ns}/objects/{id}'],
  ['get', '/v1/{ns}/objects/{id}'],
  ['get', '/v1/{ns}/objects'],
  ['get', '/v1/{ns}/objects/{id}/history'],
  ['post', '/v1/{ns}/get'],
  ['get', '/v1/{ns}/prefixes'],
  ['get', '/v1/namespaces'],
  ['post', '/v1/{ns}/claim'],
  ['post', '/v1/{ns}/runs'],
  ['get', '/v1/{ns}/runs'],
  ['get', '/v1/{ns}/runs/{id}'],
  ['post', '/v1/{ns}/runs/claim'],
  ['post', '/v1/{ns}/runs/{id}/stop'],
  ['post', '/v1/{ns}/runs/terminate'],
  ['put', '/v1/{ns}/triggers/{id}'],
  ['get', '/v1/{ns}/triggers/{id}'],
  ['get', '/v1/{ns}/triggers'],
  ['delete', '/v1/{ns}/triggers/{id}'],
  ['post', '/v1/{ns}/query'],
  ['post', '/v1/{ns}/search'],
  ['get', '/v1/{ns}/timeline'],
  ['get', '/v1/{ns}/diff'],
  ['post', '/v1/{ns}/fork'],
  ['post', '/v1/{ns}/merge'],
  ['post', '/v1/{ns}/rewind'],
  ['post', '/v1/{ns}/batch'],
  ['delete', '/v1/{ns}/objects/{id}'],
  ['post', '/v1/{ns}/delete'],
  ['delete', '/v1/{ns}'],
  ['post', '/v1/{ns}/erase'],
  ['post', '/v1/{ns}/lease/acquire'],
  ['get', '/v1/{ns}/leases'],
  ['get', '/v1/{ns}/streams'],
  ['get', '/v1/{ns}/commits'],
  ['get', '/v1/{ns}/lease/{key}'],
  ['post', '/v1/{ns}/lease/renew'],
  ['post', '/v1/{ns}/lease/release'],
  ['get', '/v1/token'],
  ['post', '/v1/token/seal'],
  ['put', '/admin/roles/{name}'],
  ['get', '/admin/roles/{name}'],
  ['get', '/admin/roles'],
  ['delete', '/admin/roles/{name}'],
  ['put', '/admin/revocations/{kind}/{value}'],
  ['get', '/admin/revocations'],
  ['delete', '/admin/revocations/{kind}/{value}'],
  ['get', '/admin/cluster'],
  ['get', '/admin/jobs'],
  ['post', '/admin/explain-query'],
  ['post', '/admin/cluster/nodes'],
  ['post', '/admin/cluster/transfer-leader'],
  ['post', '/admin/cluster/start-erasure-round'],
  ['post', '/admin/cluster/move-namespace'],
  ['delete', '/admin/cluster/nodes/{node_id}'],
  ['post', '/admin/snapshot'],
  ['get', '/admin/snapshots'],
  ['delete', '/admin/snapshots/{id}'],
  ['get', '/admin/manifest'],
  ['post', '/admin/trim-wal'],
  ['put', '/admin/namespaces/{ns}'],
  ['put', '/admin/namespaces/{ns}/search'],
  ['get', '/admin/namespaces/{ns}'],
  ['get', '/admin/namespaces'],
  ['delete', '/admin/namespaces/{ns}'],
] as const;

/**
 * Goal: the document matches the server. Method: call every operation with its examples; compare status and schema.
 */
describe('the OpenAPI document', () => {
  it('lists all routes and the authentication scheme', () => {
    expect(document.openapi).toMatch(/^3\./);
    const operations = Object.entries(document.paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
    );
    const called = OPERATIONS.map(([method, path]) => `${method.toUpperCase()} ${path}`);
    const others = [
      'GET /admin/dump',
      ...['GET', 'POST'].map((method) => `${method} /admin/clock`),
      // A removal would refuse the writes of the later tests.
      ...['GET', 'POST'].map((method) => `${method} /admin/namespaces/{ns}/removal`),
      'POST /admin/namespaces/{ns}/reopen',
      'GET /v1/{ns}/erasures/{id}',
      'GET /v1/{ns}/feed',
      'GET /v1/{ns}/watch',
      'POST /v1/{ns}/calls',
      'POST /v1/{ns}/import',
      'POST /v1/{ns}/runs/{id}/retry',
      'POST /v1/{ns}/runs/news',
      'POST /v1/{ns}/runs/work',
      'POST /v1/{ns}/runs-permits',
      'DELETE /v1/{ns}/runs-permits/{name}',
      'GET /v1/{ns}/runs-summary',
      'POST /v1/{ns}/watch',
      'POST /v1/watch',
      ...['events', 'journal', 'timeline'].map((path) => `GET /v1/{ns}/runs/{id}/${path}`),
      ...['reports', '{id}/answers'].map((path) => `POST /v1/{ns}/runs/${path}`),
    ];
    const streams = ['GET', 'PUT', 'POST', 'DELETE'].map((method) => `${method} /v1/{ns}/streams/{id}`);
    expect(operations.sort()).toEqual([...called, ...others, ...streams].sort());
    expect(document.components.securitySchemes).toMatchObject({
      capability: { type: 'http', scheme: 'bearer' },
    });
  });

  it.each(OPERATIONS)('matches the response of %s %s', async (method, path) => {
    const operation = document.paths[path]?.[method];
    if (!operation) throw new Error('not documented');
    const { url, body, mediaType } = exampleOf(path, operation);
    // Only the holder knows the token of a lease, so the documented example is replaced.
    if (body?.['token'] !== undefined) body['token'] = token;
    const headers = mediaType === '' ? undefined : { 'content-type': mediaType };
    const response = await test.send(method.toUpperCase(), url, { json: body, headers });
    if (response.text.includes('"token"')) token = response.json<{ token: number }>().token;
    expect(response.status).toBeLessThan(path.startsWith('/admin') ? 500 : 300);
    const documented = operation.responses[String(response.status)];
    expect(documented).toBeDefined();
    const [contentType, content] = Object.entries(documented?.content ?? {})[0] ?? [];
    if (!contentType || !content) return expect(response.text).toBe('');
    expect(response.headers['content-type']).toContain(contentType);
    expect(differences(content.schema, response.json())).toEqual([]);
  });

  it('has working examples for the headers of writes', async () => {
    const path = '/v1/{ns}/objects/{id}';
    const operation = document.paths[path]?.['put'];
    if (!operation) throw new Error('not documented');
    const example = (name: string): string => {
      const header = operation.parameters?.find((one) => one.name === name && one.in === 'header');
      const value = header?.schema?.example;
      if (typeof value !== 'string' && typeof value !== 'number') throw new Error(`no example of ${name}`);
      return String(value);
    };
    const { url, body } = exampleOf(path, operation);
    const put = (headers: Record<string, string>, json: unknown = body, to = url) =>
      test.send('PUT', to, { json, headers });
    const code = (response: Awaited<ReturnType<typeof put>>): unknown => [
      response.status,
      response.status === 200 ? undefined : response.json().code,
    ];

    const fresh = url.replace('task-1', 'fresh');
    const create = { 'if-none-match': example('If-None-Match') };
    // The id in the example body belongs to the example path.
    const content = { ...body, id: 'fresh' };
    expect(code(await put(create, content, fresh))).toEqual([200, undefined]);
    expect(code(await put(create, content, fresh))).toEqual([412, 'precondition_failed']);

    // The example version is well-formed but outdated, so the current one is read.
    for (let count = 0; count < 12; count++) await put({});
    const match = (value: string) => put({ 'if-match': value });
    expect(code(await match(example('If-Match')))).toEqual([412, 'precondition_failed']);
    const current = (await test.send('GET', url)).headers.etag as string;
    expect(current).toMatch(/^"\d+"$/);
    expect(code(await match(current))).toEqual([200, undefined]);

    const once = { 'idempotency-key': example('Idempotency-Key') };
    const [first, second] = [await put(once), await put(once)];
    expect([first.status, second.text]).toEqual([200, first.text]);
    expect(second.headers['idempotency-replayed']).toBe('true');
    expect(code(await put(once, { body: 'another' }))).toEqual([422, 'idempotency_key_reused']);

    const key = example('If-Resource');
    const lease = { key, owner: 'worker-1', ttl: 30 };
    const taken = await test.send('POST', '/v1/agent%3A%2F%2Fdemo/lease/acquire', { json: lease });
    const fence = (value: string) => put({ 'if-resource': key, 'if-fence': value });
    expect(code(await fence(example('If-Fence')))).toEqual([409, 'fence_stale']);
    expect(code(await fence(String(taken.json<{ token: number }>().token)))).toEqual([200, undefined]);
  });

  it('declares only JSON objects and arbitrary JSON values as objects', () => {
    const properties = Object.values(document.components.schemas).flatMap((schema) =>
      Object.entries(schema.properties ?? {}),
    );
    const objects = new Set(properties.filter(([, { type }]) => type === 'object').map(([name]) => name));
    expect([...objects].sort()).toEqual([
      'after',
      'balancer',
      'before',
      'body',
      'changes',
      'data',
      'disk',
      'environment',
      'explanation',
      'id',
      'input',
      'last_wait',
      'metadata',
      'output',
      'quota',
      'read_replicas',
      'replay',
      'search',
      'tags',
      'tenancy',
      'trigger',
      'value',
      'vector',
      'where',
    ]);
  });

  it('mentions all conditions of a query', () => {
    const summary = document.paths['/v1/{ns}/query']?.['post']?.summary;
    for (const what of ['tags', 'type', 'prefix', 'where']) expect(summary).toContain(what);
  });

  it('has working parameters for reads in the past', async () => {
    const { url, body } = exampleOf(
      '/v1/{ns}/objects/{id}',
      document.paths['/v1/{ns}/objects/{id}']?.['put'] ?? { responses: {} },
    );
    const names = document.paths['/v1/{ns}/objects/{id}']?.['get']?.parameters?.map(({ name }) => name);
    expect(names).toEqual(expect.arrayContaining(['at_seq', 'at']));
    const before = (await test.send('PUT', url, { json: body })).json<{ commit_seq: number; ts: string }>();
    await test.send('PUT', url, { json: { body: 'later' } });
    const then = await test.send('GET', `${url}?at_seq=${before.commit_seq}`);
    expect(then.json()).toEqual(before);
    expect((await test.send('GET', `${url}?at_seq=${before.commit_seq}&at=${before.ts}`)).status).toBe(400);
  });

  it('matches error responses', async () => {
    for (const [method, url] of [
      ['GET', '/v1/a/objects/none'],
      ['PUT', '/v1/a/objects/x?y=1'],
    ] as const) {
      const response = await test.send(method, url, method === 'PUT' ? { json: {} } : {});
      const responses = document.paths['/v1/{ns}/objects/{id}']?.[method.toLowerCase()]?.responses;
      const schema = responses?.[String(response.status)]?.content?.['application/problem+json']?.schema;
      expect(schema).toBeDefined();
      expect(differences(schema ?? {}, response.json())).toEqual([]);
    }
  });

  it('matches the content type of a watch', async () => {
    const path = '/v1/{ns}/watch';
    const operation = document.paths[path]?.get;
    if (!operation) throw new Error('not documented');
    // The other examples have removed the first commits from the history of their namespace.
    const url = exampleOf(path, operation).url.replace('demo', 'unused');
    const contentType = await new Promise<string | undefined>((done, reject) => {
      get({ port: test.server.httpPort, path: url, agent: false }, (incoming) => {
        done(incoming.headers['content-type']);
        incoming.destroy();
      }).on('error', reject);
    });
    expect(contentType).toContain(Object.keys(operation.responses['200']?.content ?? {})[0]);
  });

  it('is shown on a page at /docs', async () => {
    const response = await test.send('GET', '/docs');
    expect([response.status, response.headers['content-type']]).toEqual([
      200,
      expect.stringContaining('text/html'),
    ]);
    expect((await test.send('GET', '/docs/swagger-ui.css')).status).toBe(200);
  });
});
