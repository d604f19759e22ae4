import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { Issuer } from '#tokens';

const WELL_KNOWN = '/.well-known/oauth-protected-resource';
const MCP = '/mcp';

/**
 * Lets MCP clients discover where to request a token (RFC 9728): serves the metadata of `/mcp` and of the whole server,
 * and names the first in every 401 of `/mcp`. Must be called before routes are registered.
 */
export function serveResourceMetadata(fastify: FastifyInstance, issuers: readonly Issuer[]): void {
  if (issuers.length === 0) return;
  for (const path of ['', MCP]) {
    fastify.get(WELL_KNOWN + path, (request, reply) =>
      // The response depends on headers that the client chooses, so no cache may give it to other clients.
      reply.header('cache-control', 'no-store').send({
        resource: originOf(request) + path,
        resource_name: 'AgentState',
        authorization_servers: issuers.map(({ url }) => url),
        bearer_methods_supported: ['header'],
      }),
    );
  }
  fastify.addHook('onRoute', (route) => {
    if (route.url !== MCP) return;
    route.onSend = (request, reply, _payload, done) => {
      if (reply.statusCode === 401) {
        reply.header(
          'www-authenticate',
          `Bearer resource_metadata="${originOf(request)}${WELL_KNOWN}${MCP}"`,
        );
      }
      done();
    };
  });
}

/** The origin that the client used, also behind a gateway. */
function originOf({ headers, protocol, host }: FastifyRequest): string {
  const forwarded = (name: string): string | undefined =>
    headers[`x-forwarded-${name}`]?.toString().split(',')[0]?.trim();
  const url = `${forwarded('proto') ?? protocol}://${forwarded('host') ?? host}`;
  return /^https?:\/\/[\w.:[\]-]+$/.test(url) && URL.canParse(url)
    ? new URL(url).origin
    : `${protocol}://localhost`;
}
