// Runs oidc-provider for identity-provider.ts, which sends its keys and outages as messages.
import { createServer } from 'node:http';

// The package warns of each setting that is unfit for production.
console.warn = () => undefined;
const { Provider } = await import('oidc-provider');

const GROUPS = { alice: ['research'], root: ['platform'] };
let handle;
let outage = 'none';
let keyRequests = 0;

const server = createServer((request, response) => {
  if (request.url === '/jwks') keyRequests++;
  if (outage === 'none' || request.url === '/token') handle(request, response);
  else if (outage === 'reset') request.socket.destroy();
});
server.keepAliveTimeout = 600_000;
const url = () => `http://127.0.0.1:${server.address().port}`;
server.listen(0, '127.0.0.1', () => process.send(url()));

process.on('disconnect', () => process.exit());
process.on('message', (change) => {
  if (change.keys) handle = providerWith(change.keys).callback();
  outage = change.outage ?? outage;
  process.send(keyRequests);
});

function providerWith(keys) {
  const [{ alg, kid }] = keys;
  return new Provider(url(), {
    jwks: { keys },
    clients: Object.keys(GROUPS).map((name) => ({
      client_id: name,
      client_secret: 'secret',
      grant_types: ['client_credentials'],
      response_types: [],
      id_token_signed_response_alg: alg,
    })),
    extraTokenClaims: (_, { clientId }) => ({ groups: GROUPS[clientId] }),
    features: {
      clientCredentials: { enabled: true },
      resourceIndicators: {
        getResourceServerInfo: (_, audience) => ({
          audience,
          scope: '',
          accessTokenFormat: 'jwt',
          jwt: { sign: { alg, kid } },
        }),
      },
    },
  });
}
