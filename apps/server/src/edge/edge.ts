import type { Server } from 'node:http';
import type { AddressInfo, Server as TcpServer } from 'node:net';
import type { BeforeApplicationShutdown, OnModuleDestroy } from '@nestjs/common';
import type { Engine } from '#replication';
import { type ServerConfig, StartError } from '../config';
import { ReloadingTls } from '../http/tls';
import type { Logger } from '../logging';
import { ServerMetrics } from '../metrics';
import { Lifecycle } from '../process/lifecycle';
import type { Shards } from '../shards/shards';
import { SharedPort } from '../shards/shared-port';
import { type RunningExport, startExport } from '../telemetry/start-export';
import { type HttpServers, createHttpServers } from './http-servers';
import { removedNodeServer } from './removed-responses';

/** The listening servers and their dependencies. They exist from the start, before the engine. */
export class Edge implements OnModuleDestroy, BeforeApplicationShutdown {
  readonly lifecycle = new Lifecycle();
  readonly metrics: ServerMetrics;
  readonly servers: HttpServers;
  /** Set before the lifecycle leaves the starting phase. */
  engine: Engine | undefined;
  /** Set before the engine starts, if telemetry is exported. */
  telemetry: RunningExport | undefined;
  private sharedPort: SharedPort | undefined;
  private closed: Promise<void> | undefined;
  /** Certificates presented to clients. */
  private readonly tls: ReloadingTls | undefined;

  /** Throws a `StartError` if the TLS files are invalid. */
  constructor(
    readonly config: ServerConfig,
    readonly logger: Logger,
    readonly shards: Shards,
  ) {
    this.tls = config.tls && new ReloadingTls(config.tls, 'clients');
    this.metrics = new ServerMetrics(config.memoryLimitBytes);
    this.servers = createHttpServers(config, {
      tls: this.tls?.material,
      lifecycle: this.lifecycle,
      onConnectionRefused: (reason) => this.metrics.connectionRefused(reason),
      instance: () => this.engine?.instance,
    });
  }

  /** Listens on both ports and returns their numbers. Only the first shard has the admin port. */
  async listen(): Promise<{ readonly httpPort: number; readonly adminPort: number }> {
    const { config, servers, logger, metrics, tls } = this;
    const host = config.httpHost;
    const httpPort = await this.listenForClients();
    this.lifecycle.httpPort = httpPort;
    const adminPort =
      this.shards.own > 0
        ? 0
        : await listen(servers.adminServer, {
            host,
            port: config.adminPort,
            variable: 'ADMIN_PORT',
          });
    tls?.follow(
      {
        logger,
        certificateLoaded: (use, seconds) => metrics.engine.certificateLoaded(use, seconds),
      },
      () => servers.useTls(tls.material),
    );
    return { httpPort, adminPort };
  }

  /** Responds to probes on the admin port again, after a removed node has stopped. */
  async listenAsRemoved(port: number): Promise<void> {
    const address = { host: this.config.httpHost, port, variable: 'ADMIN_PORT' };
    await listen(removedNodeServer(this.tls?.material), address);
    this.logger.info(
      'the removed node has stopped; only health probes are served until the process is ended',
    );
  }

  async exportTelemetry(): Promise<void> {
    if (this.config.otlpSignals.length > 0) this.telemetry = await startExport(this);
  }

  /** Several shards share the API port. Each also has a port of its own, at which clients reach the leaders in it. */
  private async listenForClients(): Promise<number> {
    const { config, shards, servers, lifecycle } = this;
    const address = { host: config.httpHost, port: config.httpPort, variable: 'HTTP_PORT' };
    if (!shards.areSeveral) return listen(servers.apiServer, address);
    const port = config.shardPort === 0 ? 0 : config.shardPort + shards.own;
    lifecycle.directPort = await listen(servers.apiServer, { ...address, port, variable: 'SHARD_PORT' });
    this.sharedPort = new SharedPort(shards, servers.apiServer);
    return shards.start?.httpPort ?? listen(this.sharedPort.listener, address);
  }

  /** Stops accepting connections and writes. Nest destroys this part first, before the engine. */
  onModuleDestroy(): void {
    this.lifecycle.isDraining = true;
    this.metrics.engine.stopReading();
    const cut = setTimeout(() => this.servers.destroyConnections(), REQUEST_GRACE_MS);
    this.closed = this.close().finally(() => clearTimeout(cut));
  }

  /** Waits for running requests. By now, the engine has stopped and ended all watches. */
  async beforeApplicationShutdown(): Promise<void> {
    await this.closed;
    await this.telemetry?.stop();
  }

  /** Closes all connections immediately after a failed start. */
  async abandon(): Promise<void> {
    const closed = this.close();
    this.servers.destroyConnections();
    await closed;
    this.metrics.stop();
  }

  /** Stops accepting connections; resolves once the existing ones have ended. */
  private async close(): Promise<void> {
    this.tls?.close();
    const { apiServer, adminServer, channels } = this.servers;
    channels.close();
    await Promise.all([closeServer(apiServer), closeServer(adminServer), this.sharedPort?.close()]);
  }
}

/** Time that running requests get during shutdown before their connections are closed. */
const REQUEST_GRACE_MS = 3_000;

/** Connections that the kernel queues while the event loop is busy. */
const BACKLOG = 1_024;

/** Listens and resolves with the port. `variable` names the port's environment variable for the error message. */
function listen(
  server: TcpServer,
  address: { readonly host: string; readonly port: number; readonly variable: string },
): Promise<number> {
  const { host, port, variable } = address;
  return new Promise((resolve, reject) => {
    const onError = (error: NodeJS.ErrnoException): void =>
      reject(
        new StartError(`cannot listen on ${host}:${port} (${error.code}). Change ${variable} or HTTP_HOST.`),
      );
    server.once('error', onError);
    server.listen({ host, port, backlog: BACKLOG }, () => {
      server.removeListener('error', onError);
      resolve((server.address() as AddressInfo).port);
    });
  });
}

/** Stops accepting connections and closes idle ones; resolves when the last connection has ended. */
function closeServer(server: Server): Promise<void> {
  if (!server.listening) return Promise.resolve();
  return new Promise((resolve) => {
    server.close(() => resolve());
    server.closeIdleConnections();
  });
}
