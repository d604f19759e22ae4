// Starts a node, two workers and the web server, and restarts those that are killed. See README.md.
import { fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { build } from 'esbuild';

const RESTART_MS = 2_000;
/** @type {Map<string, import('node:child_process').ChildProcess>} */
const processes = new Map();

/** @returns {Promise<string>} The URL of a node with temporary data, which ends with this process. */
async function startNode() {
  const options = ['dev', '--attached', '--temporary', '--port=0'];
  const node = spawn('../../bin/agentstate', options, { stdio: ['pipe', 'pipe', 'inherit'] });
  node.on('exit', () => process.exit(1));
  const [line] = await once(createInterface({ input: node.stdout }), 'line');
  return JSON.parse(line).url;
}

/** @type {(name: string, file: string) => import('node:child_process').ChildProcess} */
function supervise(name, file) {
  const child = fork(file, [name]);
  processes.set(name, child);
  child.on('message', ({ kill }) => processes.get(kill)?.kill('SIGKILL'));
  child.on('exit', (_, signal) => {
    if (signal !== 'SIGKILL') process.exit(1);
    console.log(`${name} is killed`);
    setTimeout(() => supervise(name, file), RESTART_MS);
  });
  return child;
}

process.chdir(import.meta.dirname);
process.on('exit', () => processes.forEach((child) => child.kill()));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit());

await build({
  entryPoints: ['page.jsx', 'index.html'],
  outdir: 'dist',
  loader: { '.html': 'copy' },
  bundle: true,
  minify: true,
  format: 'esm',
  jsx: 'automatic',
});
process.env.PORT ??= '3000';
process.env.AGENTSTATE_ENDPOINT ??= await startNode();
supervise('worker-1', 'worker.mjs');
supervise('worker-2', 'worker.mjs');
await once(supervise('web-server', 'server.mjs'), 'message');
console.log(`Open http://127.0.0.1:${process.env.PORT}`);
