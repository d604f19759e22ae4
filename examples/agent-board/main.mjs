#!/usr/bin/env node
// Runs a planner and several workers against a running server (`npm start`). See README.md.
import path from 'node:path';
import { parseArgs } from 'node:util';
// Outside of this repository: '@agentstate/client'.
import { Client } from '#client';
import { showBoard } from './board.mjs';
import { plan } from './planner.mjs';
import { work } from './worker.mjs';

const { values } = parseArgs({
  options: {
    url: { type: 'string' },
    folder: { type: 'string', default: path.join(import.meta.dirname, '../..') },
    workers: { type: 'string', default: '3' },
    namespace: { type: 'string', default: `agent://board-${Date.now()}` },
    pause: { type: 'string', default: '0' },
    token: { type: 'string' },
    // Runs a single worker with this name until it is killed.
    worker: { type: 'string' },
  },
});

const { url, token } = values;
// Each agent has its own client, so that the history names the author of every change.
const boardOf = (actor) =>
  new Client({ actor, ...(url && { endpoints: url }), ...(token && { token }) }).namespace(values.namespace);
const stop = new AbortController();
const startWorker = (name) => work(boardOf(name), name, stop.signal, Number(values.pause));
if (values.worker !== undefined) await startWorker(values.worker);
const workers = Array.from({ length: Number(values.workers) }, (_, number) =>
  startWorker(`worker-${number + 1}`),
);
const tasks = boardOf('planner');
const total = await plan(tasks, path.resolve(values.folder));
if (total === 0) {
  console.error(`no Markdown files in ${values.folder}; choose another folder with --folder`);
  process.exit(1);
}
// A failure of a worker ends the run with its error.
const done = await Promise.race([showBoard(tasks, total, stop.signal, process.stdout), ...workers]);
stop.abort();
const finished = await Promise.all(workers);
console.log(
  `\n${done.length} tasks done: ${finished.map((count, index) => `worker-${index + 1} ${count}`).join(', ')}`,
);
