import { AsyncLocalStorage } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { type Context, context, propagation, ROOT_CONTEXT, SpanStatusCode, trace } from '@opentelemetry/api';
import { hrTimeToMilliseconds, W3CTraceContextPropagator } from '@opentelemetry/core';
import {
  BasicTracerProvider,
  InMemorySpanExporter,
  type ReadableSpan,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-base';
import { Client, type RunHandler } from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { servedRun, whileServing } from '../launcher/served-run';

/** Goal: a worker emits one span for each attempt, try and wait. Method: the OpenTelemetry SDK, and a real node. */
const scratch = new Scratch();
const exporter = new InMemorySpanExporter();
const tracer = trace.getTracer('test');
let client: Client;

beforeAll(async () => {
  const storage = new AsyncLocalStorage<Context>();
  const spanProcessors = [new SimpleSpanProcessor(exporter)];
  trace.setGlobalTracerProvider(new BasicTracerProvider({ spanProcessors }));
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  context.setGlobalContextManager({
    active: () => storage.getStore() ?? ROOT_CONTEXT,
    with: (active, work, self, ...values) => storage.run(active, () => work.apply(self, values)),
    bind: (_, target) => target,
    enable() {
      return this;
    },
    disable() {
      return this;
    },
  });
  client = new Client((await scratch.start({ dataDir: await scratch.folder() })).url, { token: null });
});
beforeEach(() => exporter.reset());
afterAll(async () => {
  for (const api of [trace, propagation, context]) api.disable();
  await scratch.clear();
});

const spans = (): ReadableSpan[] => exporter.getFinishedSpans();
const named = (name: string): ReadableSpan => spans().find((span) => span.name === name) as ReadableSpan;
const parentOf = (span: ReadableSpan): string | undefined =>
  spans().find((other) => other.spanContext().spanId === span.parentSpanContext?.spanId)?.name;
const outcomes = (): string[] =>
  spans()
    .filter(({ name }) => !name.startsWith('attempt'))
    .map(({ name, attributes }) => `${name}: ${String(attributes['agentstate.outcome'])}`);

describe.each([600, 0])('with suspendAfterSeconds %i', (suspendAfterSeconds) => {
  test('each try and each wait has one span, although the handler is replayed', async () => {
    let failures = 1;
    const handler: RunHandler = async (run) => {
      if (run.parent !== null) return 'secret';
      const model = (): string => {
        if (failures-- > 0) throw new RangeError('429');
        return 'secret';
      };
      await run.once('model', model, { retry: { delaySeconds: 0.01 } });
      await run.sleep('pause', 0.01);
      await run.ask('approve', 'secret');
      await run.call('helper', 'secret');
      await run.receive('news', { timeoutSeconds: 0.01 });
      await run.ask('never', null, { timeoutSeconds: 0.01 }).catch(() => undefined);
      if (run.attempt === 1) throw new Error('outage');
      return 'secret';
    };
    expect((await servedRun(client, handler, { suspendAfterSeconds })).status).toBe('done');
    expect(outcomes()).toEqual([
      'effect model: failed',
      'sleep model (retry 1): done',
      'effect model: done',
      'sleep pause: done',
      'question approve: done',
      'child helper: done',
      'receive news: done',
      'question never: failed',
    ]);
    const failed = spans().filter(({ status }) => status.code === SpanStatusCode.ERROR);
    expect(failed.map(({ name, status, events }) => [name, status.message, events[0]?.name])).toEqual([
      ['effect model', 'RangeError: 429', 'exception'],
      ['question never', 'the question has failed or timed out', undefined],
      ['attempt', 'Error: outage', 'exception'],
    ]);
    expect(JSON.stringify(spans().map(({ attributes }) => attributes))).not.toContain('secret');
  });

  test('the losers of a race have one span each', async () => {
    const handler: RunHandler = async (run) => {
      await run.race([run.sleep('early', 0.05), run.sleep('late', 600), run.ask('never', null)]);
      if (run.attempt === 1) throw new Error('outage');
      await run.sleep('pause', 0.01);
    };
    expect((await servedRun(client, handler, { suspendAfterSeconds })).status).toBe('done');
    expect(outcomes().sort()).toEqual([
      'question never: cancelled',
      'sleep early: done',
      'sleep late: cancelled',
      'sleep pause: done',
    ]);
  });

  test("a wait keeps its start when another worker ends it, in the sender's trace", async () => {
    const runs = client.runs(randomUUID());
    const handler: RunHandler = async (run) => {
      await run.ask('approve', null);
      await run.once('outer', () => run.once('inner', () => tracer.startSpan('library').end()));
    };
    const options = { agent: 'chat', suspendAfterSeconds };
    const { id } = await tracer.startActiveSpan('sender', (span) =>
      runs.send('t', null, { agent: 'chat' }).finally(() => span.end()),
    );
    await whileServing(runs, handler, options, () => runs.wait(id));
    const leftMs = Date.now();
    await runs.answer(id, 'approve', true);
    await whileServing(runs, handler, options, () =>
      until('the end', async () => (await runs.get(id)).status === 'done'),
    );
    expect(spans().map((span) => [span.name, parentOf(span)])).toEqual([
      ['sender', undefined],
      ['attempt chat', 'sender'],
      ['question approve', 'attempt chat'],
      ['library', 'effect inner'],
      ['effect inner', 'effect outer'],
      ['effect outer', 'attempt chat'],
      ['attempt chat', 'sender'],
    ]);
    expect(hrTimeToMilliseconds(named('question approve').startTime)).toBeLessThanOrEqual(leftMs);
    expect(spans().at(-1)?.attributes).toEqual({
      'agentstate.run.id': id,
      'agentstate.namespace': (await runs.get(id)).namespace,
      'agentstate.agent': 'chat',
      'agentstate.attempt': 1,
      'agentstate.outcome': 'done',
    });
  });
});

test('a checkpoint has no span, and an error that a function has caught fails its span', async () => {
  const handler: RunHandler = async (run) => {
    await run.once('state', () => 1, { checkpoint: true });
    await run.once('model', () => null, { caughtError: () => new RangeError('429') });
  };
  await servedRun(client, handler, {});
  expect(outcomes()).toEqual(['effect model: failed']);
  expect(named('effect model').status.message).toBe('RangeError: 429');
});

test('a run that was sent without a span does not join the trace around its worker', async () => {
  const runs = client.runs(randomUUID());
  const { id } = await runs.send('t', null);
  const handler: RunHandler = () => null;
  await tracer.startActiveSpan('startup', () => whileServing(runs, handler, {}, () => runs.wait(id)));
  expect(named('attempt').parentSpanContext).toBeUndefined();
});

test('an answered question has one span, although no replay reaches it', async () => {
  const handler: RunHandler = async (run) => {
    if (!run.answers.has('approve')) await run.ask('approve', null);
    await run.sleep('pause', 0.01);
  };
  expect((await servedRun(client, handler, { suspendAfterSeconds: 0 })).status).toBe('done');
  expect(outcomes().sort()).toEqual(['question approve: done', 'sleep pause: done']);
  expect(parentOf(named('question approve'))).toBe('attempt');
});

test('the span of an attempt has the error with which the server fails its run', async () => {
  const handler: RunHandler = (run) =>
    run.once('endless', () => new Promise((resolve) => run.signal.addEventListener('abort', resolve)));
  const { status, error } = await servedRun(client, handler, { timeoutSeconds: 1 });
  expect(status).toBe('failed');
  expect(named('attempt').status).toEqual({ code: SpanStatusCode.ERROR, message: error });
});
