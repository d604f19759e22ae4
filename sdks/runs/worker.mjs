// Serves runs whose input is a script of cases.yaml, until SIGTERM: node worker.mjs ENDPOINTS NAMESPACE NAME TTL ATTEMPTS
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, currentRun, OnceInterruptedError, RunFailed } from '#client';

const [endpoints, namespace, owner, ttl, attempts] = process.argv.slice(2);
const client = new Client({ endpoints, token: null, followLeader: false });

const effect = (run, name) => (key) => {
  process.stdout.write(`${JSON.stringify({ run: run.id, name, key })}\n`);
  return run.attempt;
};

const STEPS = {
  emit: (run, data) => currentRun().emit(data),
  buffer: (run, data) => run.emit(data, { wait: false }),
  unawaited: (run, data) => run.signal.addEventListener('abort', () => void run.emit(data, { wait: false })),
  token: (run, text) => run.emit([text, run.lease.token]),
  once: (run, name) => run.once(name, effect(run, name)),
  ask: (run, id) => run.ask(id, { about: id }),
  asks: (run, ids) => Promise.all(ids.map((id) => STEPS.ask(run, id))),
  sleep: (run, ms) => sleep(ms, undefined, { signal: run.signal }),
  save: (run, id) =>
    client.put(namespace, { id, body: run.lease.token }, { lease: run.lease }).then(() => undefined),
  keep: (run, data) => run.resume(run.output.filter((event) => data.includes(event.data))),
  large: (run, characters) => 'x'.repeat(characters),
  fail(run, count) {
    if (run.attempt <= count) throw new Error(`scripted failure ${run.attempt}`);
  },
  abandon(run, message) {
    throw new RunFailed(message);
  },
  async lose(run, count) {
    if (run.attempt > count) return;
    await run.lease.release();
    await run.emit('without a lease');
  },
  async strict(run, name) {
    try {
      return await run.once(name, () => STEPS.fail(run, 1), { repeat: false });
    } catch (error) {
      if (error instanceof OnceInterruptedError) return 'not repeated';
      throw error;
    }
  },
};

async function handle(run) {
  const results = [];
  for (const step of run.input) {
    const [[name, argument]] = Object.entries(step);
    results.push(await STEPS[name](run, argument));
  }
  return results.filter((result) => result !== undefined);
}

const stop = new AbortController();
process.on('SIGTERM', () => stop.abort());
await client.runs(namespace).serve(handle, {
  ...{ owner, concurrency: 3, ttlSeconds: Number(ttl), maxAttempts: Number(attempts), retryDelayMs: 1 },
  signal: stop.signal,
  onError: () => undefined,
});
