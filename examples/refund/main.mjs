#!/usr/bin/env node
// Kills a worker in the middle of a run, which a second worker finishes. Needs a running server (`npm start`).
import { fork } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
// Outside of this repository: '@agentstate/client'.
import { Client } from '#client';

const [workerName, namespace = `support-${Date.now()}`] = process.argv.slice(2);
const runs = new Client().runs(namespace);
const print = (line) => process.stdout.write(`${line}\n`);

/** Takes the place of a payment provider, which would get the idempotency key. */
const refund = (amount) => print(`${workerName} pays ${amount} euros`);

async function handle(run) {
  if (!(await run.ask('approve', { amount: 40 }))) return;
  await run.once('refund', () => refund(40));
  await run.emit('Your refund is on its way.');
  // The first worker is still busy when it is killed.
  if (workerName === 'worker-1') await sleep(600_000);
}

async function demonstrate() {
  const start = (name) => fork(import.meta.filename, [name, namespace]);
  let worker;
  const { id } = await runs.send('thread-7', { text: 'Refund my kettle' });
  try {
    worker = start('worker-1');
    let isKilled = false;
    for await (const { type, data } of runs.events(id)) {
      print(`${type}: ${JSON.stringify(data)}`);
      if (type === 'waiting') await runs.answer(id, data.id, true);
      if (type !== 'output' || isKilled) continue;
      isKilled = worker.kill('SIGKILL');
      print('worker-1 is killed');
      worker = start('worker-2');
    }
  } finally {
    worker?.kill();
  }
}

await (workerName ? runs.serve(handle, { owner: workerName, ttlSeconds: 2 }) : demonstrate());
