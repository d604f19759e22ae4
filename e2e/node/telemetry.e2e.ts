import { Client as Sdk } from '../../sdks/typescript/client/src';
import { until } from '../../tools/launcher/until';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { OtlpReceiver } from '../launcher/services/otlp-receiver';

const NS = 'agent://demo';
const PUT = 'PUT /v1/:ns/objects/:id';
const SOON = { OTEL_BSP_SCHEDULE_DELAY: '50', OTEL_METRIC_EXPORT_INTERVAL: '1000' };
const PROTOCOLS: Record<string, string> = { a: 'grpc', b: 'http/protobuf', c: 'http/json' };

const receiver = new OtlpReceiver();
beforeAll(async () => {
  await receiver.listen();
  // Compiling it takes minutes, so it only runs on request.
  if (process.env['WITH_COLLECTOR']) await receiver.startCollector();
}, 900_000);
afterAll(() => receiver.close());

const traceparentOf = (digit: string, flags = '01'): string =>
  `00-${digit.repeat(32)}-${digit.repeat(16)}-${flags}`;
const stepsOf = (traceparent = ''): string[] =>
  receiver.spans
    .filter(({ traceId }) => traceparent.includes(traceId))
    .map(({ name, node }) => `${name} on ${String(node)}`);
const put = (node: ClusterNode, traceparent?: string, ns = NS) =>
  new Client(node.url, ns).put('hidden-id', { body: 'hidden-body' }, traceparent ? { traceparent } : {});

/**
 * Goal: one trace follows a write through all nodes to its watchers. Method: write through one follower and watch on the
 * other, with a trace of the client and without one.
 */
test('one trace leads from a put through three nodes to a watcher', async () => {
  const environmentOf = (region: string) => receiver.environment(PROTOCOLS[region] ?? '');
  await Cluster.with(
    { nodes: 3, regions: Object.keys(PROTOCOLS), environment: { ...SOON, BALANCER: 'off' }, environmentOf },
    async (cluster) => {
      for (const given of [traceparentOf('1'), undefined]) {
        const leader = await cluster.leader();
        const [entry, watched] = cluster.others(leader) as [ClusterNode, ClusterNode];
        await put(entry, traceparentOf('2', '00'));
        const events = new Sdk({ endpoints: [watched.url], token: null })
          .namespace(NS)
          .watch({ initial: true });
        let trace: string | undefined;
        let written: unknown;
        for await (const event of events) {
          written ??= await put(entry, given);
          if (event.type === 'PUT' && (trace = event.trace)?.endsWith('01')) break;
        }
        expect(trace).toEqual(given ?? expect.any(String));
        const steps = [
          ...[`${PUT} on ${entry.name}`, `forward on ${entry.name}`, `commit on ${leader.name}`],
          ...cluster.nodes.map(({ name }) => `apply on ${name}`),
          `watch deliver on ${watched.name}`,
        ];
        await until(steps.join(), () => steps.every((step) => stepsOf(trace).includes(step)));
        for (const { traceId, spanId, parentSpanId } of receiver.spans)
          if (trace?.includes(traceId)) expect(trace).toContain(parentSpanId || spanId);
      }
      for (const { name } of cluster.nodes) {
        const syncs = await until(`the metrics of ${name}`, () =>
          receiver.metrics
            .filter((metric) => metric.node === name && metric.name === 'wal_fsync_seconds')
            .flatMap(({ histogram }) => histogram?.dataPoints ?? [])
            .find(({ count }) => Number(count) > 0),
        );
        expect(syncs.bucketCounts.map(Number).reduce((sum, count) => sum + count)).toBe(Number(syncs.count));
      }
      expect(stepsOf(traceparentOf('2'))).toEqual([]);
      expect(receiver.text).not.toContain('hidden');
    },
  );
});

/** Goal: a client can't force unlimited spans, or displace those of others. Method: each put asks for three spans. */
test('spans beyond the budget of a client are dropped and counted', async () => {
  const environment = { ...receiver.environment('grpc'), ...SOON, TRACE_SPANS_PER_SECOND: '3' };
  await Cluster.with({ nodes: 1, environment }, async (cluster) => {
    const node = await cluster.leader();
    await Promise.all(Array.from({ length: 100 }, () => put(node, traceparentOf('3'))));
    await put(node, traceparentOf('4'), 'quiet');
    const metrics = await (await fetch(`${node.url}/metrics`)).text();
    const dropped = Number(/^trace_spans_dropped_total (\d+)/m.exec(metrics)?.[1]);
    expect(dropped).toBeGreaterThan(0);
    await until('the spans of the quiet client', () => stepsOf(traceparentOf('4')).length === 3);
    await until('the spans within the budget', () => stepsOf(traceparentOf('3')).length === 300 - dropped);
  });
});

/** Goal: the ratio only applies to new traces. Method: compare the stored traces; a false alarm has odds of 2^-63. */
test('a ratio samples some new traces, and all that clients have sampled', async () => {
  const sampler = { OTEL_TRACES_SAMPLER: 'parentbased_traceidratio', OTEL_TRACES_SAMPLER_ARG: '0.5' };
  await Cluster.with(
    { nodes: 1, environment: { ...receiver.environment('grpc'), ...SOON, ...sampler } },
    async (cluster) => {
      const node = await cluster.leader();
      const responses = await Promise.all(Array.from({ length: 64 }, () => put(node)));
      expect(new Set(responses.map((response) => JSON.stringify(response).includes('"trace"'))).size).toBe(2);
      await Promise.all(Array.from({ length: 10 }, () => put(node, traceparentOf('5'))));
      await until('all spans of the client', () => stepsOf(traceparentOf('5')).length === 30);
    },
  );
});

/** Goal: a clean stop loses no counts. Method: stop a node with a quota before its first periodic export. */
test('a stop exports the metrics a last time', async () => {
  const environment = { ...receiver.environment('grpc'), QUOTA_OBJECTS: '10' };
  await Cluster.with({ nodes: 1, environment }, async (cluster) => {
    const node = await cluster.leader();
    await put(node);
    receiver.metrics.length = 0;
    expect(await node.terminate()).toMatchObject({ code: 0 });
    expect(node.output).not.toContain('OpenTelemetry reported a problem');
    await until('the last export', () =>
      receiver.metrics.some(({ name }) => name === 'agentstate_ops_total'),
    );
  });
});

/** Goal: injected variables never stop a node. Method: start, write and stop with values that can't work. */
test.each<Record<string, string>>([
  { OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc', OTEL_EXPORTER_OTLP_TIMEOUT: '100', ...SOON },
  { OTEL_EXPORTER_OTLP_ENDPOINT: 'collector:4317', ...SOON },
  {
    ...{
      OTEL_EXPORTER_OTLP_PROTOCOL: 'smtp',
      OTEL_TRACES_SAMPLER: 'xray',
      OTEL_METRIC_EXPORT_INTERVAL: '-1',
    },
    ...{
      OTEL_EXPORTER_OTLP_HEADERS: 'a b=%0Ahidden',
      OTEL_RESOURCE_ATTRIBUTES: '=%',
      OTEL_EXPORTER_OTLP_CERTIFICATE: '/none',
    },
  },
])('a node works with %j', async (variables) => {
  const environment = { OTEL_EXPORTER_OTLP_ENDPOINT: 'http://127.0.0.1:1', ...variables };
  await Cluster.with({ nodes: 1, environment }, async (cluster) => {
    const node = await cluster.leader();
    expect((await put(node)).status).toBe(200);
    await until('a warning', () => node.output.includes('OpenTelemetry reported a problem'));
    expect(await node.terminate()).toMatchObject({ code: 0 });
    expect(node.output).not.toContain('hidden');
  });
});
