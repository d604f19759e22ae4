import type { FastifyRequest } from 'fastify';
import { StateError } from '#contracts';
import { LOOPBACK } from '../config/loopback';

const PORT = /:\d{1,5}$/;

/**
 * Protects a server without keys from web pages. A browser lets every page send requests to loopback, and a page whose
 * name its owner points to 127.0.0.1 (DNS rebinding) may even read the responses. So such a server responds only under
 * its own host names, and only to its own pages and those that `CORS_ORIGINS` allows.
 */
export class LocalRequests {
  private readonly hosts: ReadonlySet<string>;

  constructor(
    config: { readonly devHosts: readonly string[] },
    private readonly allowsOrigin: (origin: string) => boolean,
  ) {
    this.hosts = new Set(config.devHosts.map((host) => host.toLowerCase()));
  }

  /** The error for a request that is not local, or `undefined`. */
  refusal({
    headers,
    method,
    raw,
  }: Pick<FastifyRequest, 'headers' | 'method' | 'raw'>): StateError | undefined {
    const { origin } = headers;
    // Every browser sends a host; with HTTP/2 it is the authority.
    const authority = headers[':authority'] as string | undefined;
    const host = (authority ?? headers.host ?? 'localhost').toLowerCase();
    if (!this.isOwnHost(host.replace(PORT, ''), raw.socket.localAddress)) {
      return denied('accepts only local host names. Use http://127.0.0.1, add the name to DEV_HOSTS');
    }
    const isForeign =
      origin === undefined
        ? isFromOtherSite(headers['sec-fetch-site']) &&
          !(method === 'GET' && headers['sec-fetch-mode'] === 'navigate')
        : !this.allowsOrigin(origin) && origin.replace(/^https?:\/\//, '') !== host;
    return isForeign
      ? denied('rejects web pages of other origins. Add the origin to CORS_ORIGINS')
      : undefined;
  }

  /** An IP address cannot be rebound through DNS, so the address of the connection itself is accepted too. */
  private isOwnHost(host: string, localAddress = ''): boolean {
    const address = localAddress.replace(/^::ffff:/, '');
    return LOOPBACK.test(host) || this.hosts.has(host) || host === address || host === `[${address}]`;
  }
}

function isFromOtherSite(site: string | string[] | undefined): boolean {
  return site === 'cross-site' || site === 'same-site';
}

function denied(reason: string): StateError {
  return new StateError(
    'operation_denied',
    `A server without a signing key ${reason}, or set CAP_KEY_ACTIVE.`,
  );
}
