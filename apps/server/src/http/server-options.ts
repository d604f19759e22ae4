import type { Server } from 'node:http';
import { SERVER_LIMITS } from '../config/server-limits';

/** Options that must be set when the server is created. */
export const HTTP_SERVER_OPTIONS = {
  maxHeaderSize: SERVER_LIMITS.headerBytes,
  connectionsCheckingInterval: SERVER_LIMITS.checkIntervalMs,
  noDelay: true,
} as const;

export function limitServer(server: Server): void {
  server.headersTimeout = SERVER_LIMITS.headersTimeoutMs;
  server.requestTimeout = SERVER_LIMITS.requestTimeoutMs;
  server.timeout = SERVER_LIMITS.inactivityTimeoutMs;
  server.keepAliveTimeout = SERVER_LIMITS.keepAliveTimeoutMs;
}
