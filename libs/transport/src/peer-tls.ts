import { isIP, type Socket } from 'node:net';
import * as tls from 'node:tls';

import type { TlsMaterial } from './options';

const MIN_VERSION = 'TLSv1.3';

/**
 * The TLS settings of incoming and outgoing connections: this node's certificate and the authority it trusts.
 * A reload doesn't affect established connections.
 */
export class PeerTls {
  readonly server: tls.Server;
  private context: tls.SecureContext;

  /** Throws if the certificate, key or authority is unusable. */
  constructor(
    private readonly load: () => TlsMaterial,
    private readonly checkHost: boolean,
  ) {
    const material = load();
    this.context = tls.createSecureContext({ ...material, minVersion: MIN_VERSION });
    // This server never listens. The Listener accepts and counts sockets, then passes them on.
    this.server = tls.createServer({
      ...material,
      minVersion: MIN_VERSION,
      requestCert: true,
      // The Listener checks the certificate instead, so that it can report the reason of a refusal and count it.
      rejectUnauthorized: false,
    });
  }

  /** Throws and keeps the old settings if the new certificate, key or authority is unusable. */
  reload(): void {
    const material = this.load();
    this.context = tls.createSecureContext({ ...material, minVersion: MIN_VERSION });
    this.server.setSecureContext({ ...material, minVersion: MIN_VERSION });
  }

  connect(host: string, port: number, socket?: Socket): Socket {
    return tls.connect({
      host,
      port,
      socket,
      secureContext: this.context,
      rejectUnauthorized: true,
      // RFC 6066 section 3 does not allow IP addresses as server names.
      ...(isIP(host) === 0 ? { servername: host } : {}),
      ...(this.checkHost ? {} : { checkServerIdentity: () => undefined }),
    });
  }
}
