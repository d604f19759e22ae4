import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { ServerProcess } from '../../tools/launcher/server-process';

/** Metrics that Prometheus itself adds to a scrape. */
const OF_PROMETHEUS = new Set(['up']);
/** Keywords of the query language and label names, which look like metrics. */
const NOT_METRICS =
  /^(abs|sum|rate|increase|histogram_quantile|by|max|min|count|on|group_right|or|unless|offset|and|without|last_over_time|max_over_time|predict_linear|vector|time|le|op|result|code|cluster|group|instance|cause|reason|type|kind|peer|use|kid|job|ns|source|queue|version|status|work|name|state|agent|m|h|d)$/;

/** Metrics of Node.js; the dashboard uses only some of them. */
const OF_NODE = /^(nodejs|process)_/;

/**
 * Goal: the dashboard and the alerts use only existing metrics and all metrics of the server itself. Method: compare
 * the names in their queries with the metrics of a running server.
 */
test('the dashboard and the alerts use existing metrics and cover all metrics of the server', async () => {
  const dataDir = await mkdtemp(path.join(os.tmpdir(), 'agentstate-dashboards-'));
  const environment = { BACKUP_TARGETS: `local=${dataDir}`, OTEL_TRACES_EXPORTER: 'otlp' };
  const server = await ServerProcess.start({ dataDir, environment });
  try {
    const text = await (await fetch(`${server.adminUrl}/metrics`)).text();
    const served = new Set<string>();
    const own: string[] = [];
    for (const [, name = '', type] of text.matchAll(/^# TYPE (\S+) (\S+)$/gm)) {
      served.add(name);
      if (!OF_NODE.test(name)) own.push(name);
      if (type === 'histogram') for (const part of ['bucket', 'sum', 'count']) served.add(`${name}_${part}`);
    }
    const queries = [...dashboardQueries(), ...alertQueries()];
    expect(queries.length).toBeGreaterThan(50);
    const unknown = queries.flatMap((query) =>
      metricsOf(query)
        .filter((name) => !served.has(name) && !OF_PROMETHEUS.has(name))
        .map((name) => `${name} in ${query}`),
    );
    expect(unknown).toEqual([]);
    const shown = new Set(queries.flatMap(metricsOf).map((name) => name.replace(/_(bucket|sum|count)$/, '')));
    expect(own.length).toBeGreaterThan(25);
    expect(own.filter((name) => !shown.has(name))).toEqual([]);
  } finally {
    await server.stop();
    await rm(dataDir, { recursive: true });
  }
});

const file = (name: string): string => readFileSync(path.join(__dirname, '../../deploy', name), 'utf8');

function dashboardQueries(): string[] {
  const { panels } = JSON.parse(file('grafana/agentstate-dashboard.json')) as {
    panels: { targets?: { expr: string }[] }[];
  };
  return panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
}

function alertQueries(): string[] {
  return [...file('prometheus/alerts.yml').matchAll(/^ +expr: '(.*)'$/gm)].map(([, expr = '']) => expr);
}

/** Returns the names in a query, ignoring the content of braces, brackets and strings. */
function metricsOf(query: string): string[] {
  const bare = query.replace(/\{[^}]*\}|\[[^\]]*\]|"[^"]*"/g, ' ');
  return [...bare.matchAll(/[a-z_][a-z0-9_]*/gi)]
    .map(([name]) => name)
    .filter((name) => !NOT_METRICS.test(name));
}
