import { NestFactory } from '@nestjs/core';
import type { NestFastifyApplication } from '@nestjs/platform-fastify';
import type { Engine } from '#replication';
import { registerOpenApi } from './api/openapi';
import { AppModule } from './app.module';
import { type ServerConfig, configWarnings, fileWarnings, openFilesLimit, readConfig } from './config';
import { consoleFiles, consoleUrl } from './edge/console-files';
import { Edge } from './edge/edge';
import { refuseGlobalEnhancers } from './edge/nest-enhancers';
import { serveResourceMetadata } from './edge/resource-metadata';
import { type Logger, NestLogger, createLogger } from './logging';
import { Pipeline } from './pipeline';
import { ENGINE } from './replication';
import { configOfShard, shardStartIn } from './shards/shard-settings';
import { Shards } from './shards/shards';
import { startErrorOf } from './storage';
import { WholeNode } from './whole-node/whole-node';

/** A running node. `stop` is idempotent and resolves once all data is flushed and closed. */
export interface RunningServer {
  readonly config: ServerConfig;
  readonly logger: Logger;
  readonly shards: Shards;
  readonly httpPort: number;
  readonly adminPort: number;
  /** Whether all checks of `/ready` pass. */
  isReady(): Promise<boolean>;
  /** Reports the node as not ready and transfers its leaderships; requests are served until `stop`. */
  leave(): Promise<void>;
  stop(): Promise<void>;
}

/**
 * Starts a node from environment variables and resolves once it serves requests. If the node cannot start, rejects
 * with a `StartError` whose message is one line for the operator.
 */
export async function serve(environment: NodeJS.ProcessEnv): Promise<RunningServer> {
  const node = readConfig(environment, openFilesLimit());
  const logger = createLogger(node.logLevel, shardStartIn(environment)?.shard, environment);
  const shards = new Shards(node, environment, logger);
  const config = configOfShard(node, shards.own);
  const edge = new Edge(config, logger, shards);
  // Scripts wait for the lines about the start, so only the first shard logs them.
  const startLog = shards.own === 0 ? logger : undefined;
  for (const warning of [...configWarnings(environment), ...fileWarnings(node.files, node.maxWatchers)])
    startLog?.warn(warning);
  try {
    // Listening comes before opening the data, so a port conflict fails early and probes respond during a long start.
    const { httpPort, adminPort } = await edge.listen();
    const { httpHost: host, nodeId, region, devMode } = config;
    // Field names differ from those of the "agentstate is serving" line, because scripts wait for that line to send
    // requests.
    const listening = { api: `${host}:${httpPort}`, admin: `${host}:${adminPort}` };
    startLog?.info(listening, 'agentstate is starting; only health probes are served');
    await edge.exportTelemetry();
    const nest = await createApplication(edge, environment);
    edge.lifecycle.started();
    startLog?.info(
      {
        http_host: host,
        http_port: httpPort,
        admin_port: adminPort,
        node_id: nodeId,
        region,
        dev_mode: devMode,
        console: consoleUrl(host, httpPort, config.tls !== undefined),
      },
      'agentstate is serving',
    );
    const leave = async (): Promise<void> => {
      if (edge.lifecycle.isDraining) return;
      edge.lifecycle.isLeaving = true;
      await Promise.all([nest.get<Engine>(ENGINE).handOver(), shards.leave()]);
    };
    const isReady = async (): Promise<boolean> =>
      (await nest.get(WholeNode).readiness()).every(({ ok }) => ok);
    let stopped: Promise<void> | undefined;
    const stop = (): Promise<void> =>
      (stopped ??= Promise.all([nest.close(), shards.stop()]).then(() => undefined));
    void edge.lifecycle.whenRemoved.then(stop).then(() => edge.listenAsRemoved(adminPort));
    return { config, logger, shards, httpPort, adminPort, isReady, leave, stop };
  } catch (error) {
    await edge.abandon();
    throw startErrorOf(error, config.dataDir);
  }
}

/** Resolves once the engine is running; the edge may then forward requests. */
async function createApplication(
  edge: Edge,
  environment: NodeJS.ProcessEnv,
): Promise<NestFastifyApplication> {
  const { servers, logger } = edge;
  const nest = await NestFactory.create<NestFastifyApplication>(
    AppModule.register(edge, environment),
    servers.adapter,
    { logger: new NestLogger(logger), bodyParser: false, abortOnError: false },
  );
  edge.engine = nest.get<Engine>(ENGINE);
  nest.useGlobalFilters(
    servers.carryTo({ pipeline: nest.get(Pipeline), instanceOf: (type) => nest.get(type) }),
  );
  registerOpenApi(nest);
  void servers.fastify.register(consoleFiles);
  serveResourceMetadata(servers.fastify, edge.config.oidcIssuers);
  await nest.init();
  refuseGlobalEnhancers(nest);
  await servers.fastify.ready();
  return nest;
}
