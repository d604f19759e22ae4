import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '../../../tools/launcher/free-ports';
import { until } from '../../../tools/launcher/until';

type Attributes = readonly { readonly key: string; readonly value: Readonly<Record<string, unknown>> }[];

export interface Span {
  readonly node: unknown;
  readonly name: string;
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
}

interface Metric {
  readonly node: unknown;
  readonly name: string;
  readonly histogram?: {
    readonly dataPoints: readonly { count?: unknown; bucketCounts: readonly unknown[] }[];
  };
}

interface Resource {
  readonly resource: { readonly attributes: Attributes };
  readonly scopeSpans?: readonly { readonly spans: readonly Span[] }[];
  readonly scopeMetrics?: readonly { readonly metrics: readonly Metric[] }[];
}

/** Receives OTLP as JSON, directly or from an OpenTelemetry Collector. */
export class OtlpReceiver {
  readonly spans: Span[] = [];
  readonly metrics: Metric[] = [];
  /** All received bodies. */
  text = '';
  private collector: { readonly http: string; readonly grpc: string } | undefined;
  private readonly cleanups: (() => unknown)[] = [];
  private readonly server = createServer((request, response) => {
    let body = '';
    request.on('data', (chunk: Buffer) => (body += chunk.toString()));
    request.on('end', () => {
      this.text += body;
      if (request.headers['content-type'] === 'application/json') this.take(body);
      response.end();
    });
  });

  get url(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  async listen(): Promise<void> {
    await once(this.server.listen(0, '127.0.0.1'), 'listening');
  }

  /** Returns the variables of a node. Without a collector, its protocol is always JSON. */
  environment(protocol: string): Record<string, string> {
    return {
      OTEL_EXPORTER_OTLP_ENDPOINT: this.collector
        ? `http://${this.collector[protocol === 'grpc' ? 'grpc' : 'http']}`
        : this.url,
      OTEL_EXPORTER_OTLP_PROTOCOL: this.collector ? protocol : 'http/json',
    };
  }

  /** Compiles a collector with Go, and puts it in front of this receiver. */
  async startCollector(): Promise<void> {
    const cwd = await mkdtemp(path.join(os.tmpdir(), 'agentstate-collector-'));
    this.cleanups.push(() => rm(cwd, { recursive: true }));
    await cp(path.join(__dirname, '../../fixtures/collector'), cwd, { recursive: true });
    await promisify(execFile)('go', ['build', '-mod=mod', '-gcflags=all=-N -l', '-ldflags=-s -w'], { cwd });
    const [http = '', grpc = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const pipeline = { receivers: ['otlp'], exporters: ['otlp_http'] };
    const CONFIG = JSON.stringify({
      receivers: { otlp: { protocols: { http: { endpoint: http }, grpc: { endpoint: grpc } } } },
      exporters: { otlp_http: { endpoint: this.url, encoding: 'json', compression: 'none' } },
      service: {
        pipelines: { traces: pipeline, metrics: pipeline },
        telemetry: { metrics: { level: 'none' }, logs: { level: 'warn' } },
      },
    });
    const child = spawn('./collector', ['--config=env:CONFIG'], { cwd, env: { CONFIG }, stdio: 'inherit' });
    this.cleanups.push(() => child.kill('SIGKILL'));
    await until('the collector', () => fetch(`http://${http}`).catch(() => false));
    this.collector = { http, grpc };
  }

  async close(): Promise<void> {
    for (const cleanUp of this.cleanups) await cleanUp();
    this.server.close().closeAllConnections();
  }

  private take(body: string): void {
    const resources = Object.values(JSON.parse(body) as Record<string, Resource[]>).flat();
    for (const { resource, scopeSpans = [], scopeMetrics = [] } of resources) {
      const node = resource.attributes.find(({ key }) => key === 'service.instance.id')?.value['stringValue'];
      for (const span of scopeSpans.flatMap(({ spans }) => spans)) this.spans.push({ ...span, node });
      for (const metric of scopeMetrics.flatMap(({ metrics }) => metrics))
        this.metrics.push({ ...metric, node });
    }
  }
}
