import path from 'node:path';
import fastifyStatic from '@fastify/static';
import type { FastifyInstance } from 'fastify';

/** The build writes the console next to dist/program/agentstate.js, which contains this code. */
const FOLDER = path.join(__dirname, 'console');
const FILES = ['console.js', 'console.css', 'inter.woff2', 'icon.svg', 'licenses.txt'];

/** The page holds a token and shows data of all clients. It may load and contact only this origin, and never parse HTML. */
const HEADERS = {
  'content-security-policy': [
    ...['default-src', 'base-uri', 'form-action', 'frame-ancestors', 'trusted-types'].map(
      (name) => `${name} 'none'`,
    ),
    ...['script', 'style', 'font', 'img', 'connect'].map((name) => `${name}-src 'self'`),
    "require-trusted-types-for 'script'",
  ].join('; '),
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cache-control': 'no-cache',
};

/** Serves the console at `/ui`. Its files contain no data, so they need no token. */
export async function consoleFiles(fastify: FastifyInstance): Promise<void> {
  await fastify.register(fastifyStatic, {
    root: FOLDER,
    serve: false,
    preCompressed: true,
    cacheControl: false,
    acceptRanges: false,
  });
  const serve = (url: string, file: string): void => {
    fastify.get(url, (_request, reply) => reply.headers(HEADERS).sendFile(file));
  };
  for (const url of ['/ui', '/ui/']) serve(url, 'index.html');
  for (const file of FILES) serve(`/ui/${file}`, file);
  // The code that the page loads on demand. Its names are hashes.
  fastify.get<{ Params: { hash: string } }>('/ui/chunks/:hash(^[A-Z0-9]{8}).js', ({ params }, reply) =>
    reply.headers(HEADERS).sendFile(`chunks/${params.hash}.js`),
  );
}

/** The address of the console for a browser on this machine. */
export function consoleUrl(host: string, port: number, hasTls: boolean): string {
  const name = host === '0.0.0.0' || host === '::' ? '127.0.0.1' : host;
  return `${hasTls ? 'https' : 'http'}://${name.includes(':') ? `[${name}]` : name}:${port}/ui`;
}
