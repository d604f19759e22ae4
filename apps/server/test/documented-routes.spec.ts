import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { startTestServer } from './test-server';

const PAGES = ['http-api.md', 'identity.md', 'run-workers.md', 'runs.md', 'triggers.md', 'streams.md'];

/** The pages and the controllers name their parameters differently. */
const normalized = (route: string): string => route.replaceAll(/\{\w+\}/g, '{}');

/** The requests below `/v1` and `/admin` in the first column of a page's tables, without their query strings. */
function routesIn(page: string): readonly string[] {
  const text = readFileSync(join(__dirname, '../../../docs/reference', page), 'utf8');
  const cells = text.match(/^\|[^|]+/gm) ?? [];
  return cells.flatMap((cell) => cell.match(/(?<=`)(GET|PUT|POST|PATCH|DELETE) \/(v1|admin)[^`? ]+/g) ?? []);
}

// Goal: the reference lists every route, and no other. Method: compare its tables with the OpenAPI document.
test('the tables of requests match the routes', async () => {
  const node = await startTestServer();
  const { paths } = (await node.send('GET', '/openapi.json')).json<{ paths: Record<string, object> }>();
  const served = Object.entries(paths).flatMap(([path, operations]) =>
    Object.keys(operations).map((method) => normalized(`${method.toUpperCase()} ${path}`)),
  );
  expect(new Set(PAGES.flatMap(routesIn).map(normalized))).toEqual(new Set(served));
});
