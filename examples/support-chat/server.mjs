// The web server: the page, the chat route, and the two buttons that kill a process.
import { createHash, randomUUID } from 'node:crypto';
import { chatRoute } from '@agentstate/ai-sdk';
import { Client } from '@agentstate/client';
import { serve } from '@hono/node-server';
import { serveStatic } from '@hono/node-server/serve-static';
import { Hono } from 'hono';
import { setCookie } from 'hono/cookie';

const client = new Client();

/** @type {(cookie: string) => string} A cookie takes the place of a login. Its digest is the name of the customer. */
const nameOf = (cookie) => createHash('sha256').update(cookie).digest('hex').slice(0, 16);
/** @type {(request: Request) => string | undefined} */
const cookieOf = (request) => /(?:^|; )customer=([\w-]+)/.exec(request.headers.get('cookie') ?? '')?.[1];
/** @type {(request: Request) => string | undefined} */
const owner = (request) => cookieOf(request) && nameOf(cookieOf(request));

/** @type {(access: { request: Request, chatId: string }) => boolean} The id of a chat begins with its customer. */
const authorize = ({ request, chatId }) => chatId.split('-')[0] === owner(request);

const chat = chatRoute(client, { authorize, owner, ttlMinutes: 24 * 60 });
const app = new Hono();

app.all('/api/chat/*', (c) => chat(c.req.raw));

app.get('/', (c, next) => {
  if (authorize({ request: c.req.raw, chatId: c.req.query('chat') ?? '' })) return next();
  const cookie = cookieOf(c.req.raw) ?? randomUUID();
  setCookie(c, 'customer', cookie, { httpOnly: true, sameSite: 'Lax' });
  return c.redirect(`/?chat=${nameOf(cookie)}-${randomUUID().slice(0, 8)}`);
});

app.get('/console', (c) =>
  c.redirect(`${process.env.AGENTSTATE_ENDPOINT.split(',')[0]}/ui#/conversations?ns=ai-sdk`),
);

app.delete('/demo/:chatId/:victim', async (c) => {
  const { chatId, victim } = c.req.param();
  if (!authorize({ request: c.req.raw, chatId })) return c.text('This is not your chat.', 403);
  const [run] = await client.runs('ai-sdk').list({ thread: chatId, status: 'running' });
  const name = victim === 'worker' ? run?.worker : 'web-server';
  if (!name) return c.text('No worker is answering. Send a message first.', 409);
  c.env.outgoing.once('finish', () => process.send({ kill: name }));
  return c.text(`Killed ${name}.`);
});

app.use(serveStatic({ root: 'dist' }));
serve({ fetch: app.fetch, hostname: '127.0.0.1', port: Number(process.env.PORT) }, () => process.send({}));
