import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { SecureContextOptions, Server as TlsServer, TlsOptions } from 'node:tls';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { memoryBudget, type ServerConfig } from '../config';
import { SERVER_LIMITS } from '../config/server-limits';
import { problemOf, stateErrorOf } from '../http/errors';
import { createHttp2Server } from '../http/http2';
import { HTTP_SERVER_OPTIONS, limitServer } from '../http/server-options';
import { nativeStreamUrl } from '../http/stream-urls';
import type { TlsMaterial } from '../http/tls';
import type { Lifecycle } from '../process/lifecycle';
import { ChannelRequests } from './channels/channel-requests';
import { Channels, type ChannelsOptions } from './channels/channels';
import { respondToClientError, requestIdOf } from './client-errors';
import { ConnectionLimiter } from './connection-limiter';
import { HttpRequests, type HttpRequestsHost } from './http-requests';
import { closeWithConnection } from './pipelining';
import { respondWhileStarting } from './starting-responses';
import { UnsentResponses } from './unsent-responses';
import { percentEncodedUrl } from './tilde-paths';

type Handler = (message: IncomingMessage, response: ServerResponse) => void;

/** The HTTP layer: one Fastify instance behind two servers. */
export interface HttpServers {
  readonly adapter: FastifyAdapter;
  readonly fastify: FastifyInstance;
  readonly apiServer: Server;
  readonly adminServer: Server;
  readonly channels: Channels;
  /** Connects both carriers to the pipeline. Must be called before routes are registered. */
  carryTo(application: Pick<HttpRequestsHost, 'pipeline' | 'instanceOf'>): HttpRequests;
  /** Closes all remaining connections, including those in a TLS handshake. */
  destroyConnections(): void;
  /** Applies new certificates to new connections; existing ones keep theirs. */
  useTls(material: TlsMaterial): void;
}

export interface HttpServersHost extends Pick<ChannelsOptions, 'instance'> {
  readonly lifecycle: Lifecycle;
  /** If undefined, the servers use plain HTTP. */
  readonly tls: TlsMaterial | undefined;
  readonly onConnectionRefused: (reason: string) => void;
}

export function createHttpServers(config: ServerConfig, host: HttpServersHost): HttpServers {
  const standing = { 'x-agentstate-node': config.nodeId, 'x-agentstate-region': config.region };
  const onAdminPort = new WeakSet<IncomingMessage>();
  const connections = new ConnectionLimiter(config.maxConnectionsPerAddress, host.onConnectionRefused);
  const tlsServers: TlsServer[] = [];
  const { lifecycle } = host;
  const unsent = new UnsentResponses(memoryBudget(config.memoryLimitBytes).responseBytes);
  let channelRequests: ChannelRequests;
  const channels = new Channels({
    ...host,
    standing,
    unsent,
    maxChannels: config.files.channels,
    onFrame: (frame, exchange, socket) => channelRequests.receive(frame, exchange, socket),
  });
  const serverOf = (whenStarted: Handler, isForApi: boolean): Server => {
    const handler: Handler = (message, response) => {
      if (response.socket === null) closeWithConnection(response, message.socket);
      if (lifecycle.isStarting) respondWhileStarting(message, response, { lifecycle, standing, whenStarted });
      else whenStarted(message, response);
    };
    const server = host.tls
      ? createHttp2Server(tlsOptions(host.tls, isForApi), handler)
      : createServer(HTTP_SERVER_OPTIONS, handler);
    if (host.tls) tlsServers.push(server as unknown as TlsServer);
    limitServer(server);
    if (isForApi) channels.acceptOn(server);
    connections.watch(server, maxConnections(config, isForApi));
    return server;
  };
  const clientErrorHandler = (error: NodeJS.ErrnoException, socket: Socket): void =>
    respondToClientError(error, socket, standing, () => host.onConnectionRefused('tls'));
  const adapter = new FastifyAdapter({
    // The server uses no Nest middleware; its bridge would slow down every request.
    skipMiddie: true,
    serverFactory: (handler: Handler) => serverOf(handler, true),
    clientErrorHandler,
    genReqId: requestIdOf,
    requestIdHeader: false,
    rewriteUrl: (message: IncomingMessage) =>
      nativeStreamUrl(percentEncodedUrl(message.url ?? ''), config.streamsNamespace, message),
    bodyLimit: config.maxBodyBytes,
    return503OnClosing: false,
    routerOptions: {
      // Ids have their own length check with a specific error.
      maxParamLength: SERVER_LIMITS.headerBytes,
      // The pipeline parses the query string by stricter rules.
      querystringParser: () => ({}),
    },
    frameworkErrors: (error: Error, request: FastifyRequest, reply: FastifyReply) => {
      const problem = problemOf(stateErrorOf(error), request.id);
      for (const [name, value] of [...problem.headers, ...Object.entries(standing)])
        void reply.header(name, value);
      void reply.header('x-request-id', request.id).status(problem.status).send(problem.json);
    },
  });
  const fastify = adapter.getInstance<FastifyInstance>();
  // Health probes have no client certificate. On the admin port `HttpRequests` requires one for all others.
  const adminServer = serverOf((message, response) => {
    onAdminPort.add(message);
    fastify.routing(message, response);
  }, false);
  adminServer.on('clientError', clientErrorHandler);
  return {
    adapter,
    fastify,
    apiServer: fastify.server,
    adminServer,
    channels,
    carryTo: (application) => {
      channelRequests = new ChannelRequests(application.pipeline, standing);
      const isOnAdminPort = (message: IncomingMessage): boolean => onAdminPort.has(message);
      return new HttpRequests(fastify, { ...application, config, lifecycle, unsent, isOnAdminPort });
    },
    destroyConnections: () => connections.destroyAll(),
    useTls: (material) => {
      for (const server of tlsServers) server.setSecureContext(tlsContext(material));
    },
  };
}

function maxConnections({ files, maxWatchers }: ServerConfig, isForApi: boolean): number {
  const fitting = isForApi ? files.apiConnections : files.adminConnections;
  return Math.min(fitting, maxWatchers + SERVER_LIMITS.requestConnections);
}

/** RFC 8996 deprecates all earlier versions. */
const MIN_VERSION = 'TLSv1.2';

function tlsContext({ cert, key, ca }: TlsMaterial): SecureContextOptions {
  return { cert, key, ca, minVersion: MIN_VERSION };
}

/**
 * Requests client certificates if an authority is configured to verify them. With `rejectUnauthorized`, a connection
 * without a valid certificate fails in the handshake; otherwise `HttpRequests` responds with an error.
 */
function tlsOptions(material: TlsMaterial, rejectUnauthorized: boolean): TlsOptions {
  return {
    ...tlsContext(material),
    handshakeTimeout: SERVER_LIMITS.handshakeTimeoutMs,
    requestCert: material.ca !== undefined,
    rejectUnauthorized: material.ca !== undefined && rejectUnauthorized,
  };
}
