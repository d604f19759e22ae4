// Serves runs whose input is a script of cases.yaml, until SIGTERM: node worker.mjs ENDPOINTS NAMESPACE NAME TTL ATTEMPTS [AGENT]
import { setTimeout as sleep } from 'node:timers/promises';
import {
  ChildRunError,
  Client,
  currentRun,
  OnceInterruptedError,
  QuestionTimeoutError,
  RetryLater,
  RunFailed,
  RunInterrupted,
} from '#client';

const [endpoints, namespace, owner, ttl, attempts, agent] = process.argv.slice(2);
const client = new Client({ endpoints, token: null, followLeader: false });

class Declined extends Error {}

const log = (run, name, key) => process.stdout.write(`${JSON.stringify({ run: run.id, name, key })}\n`);
/** Only the errors of outages are logged. Their messages are unique. */
function logError(error, as) {
  if (error instanceof Error && error.message.includes(' is down ('))
    process.stdout.write(`${JSON.stringify({ error: error.message, as })}\n`);
}

const callCounts = new Map();

/** An outage lasts for a number of calls in this process, or for the `first run` of a chain of retries. */
function throwDuringOutage(run, name, outage) {
  // `allSettled` also catches an interruption. The outcome of the function no longer counts then.
  run.signal.throwIfAborted();
  const count = (callCounts.get(name) ?? 0) + 1;
  callCounts.set(name, count);
  if (outage === 'first run' ? run.id !== run.firstId : count > outage) return;
  const error = new Declined(`${name} is down (${process.pid}.${count})`);
  logError(error, 'raised');
  throw error;
}

const effect = (run, name) => (key) => {
  log(run, name, key);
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
  context: ({ agent: name, metadata, parent }) => [name, metadata, parent !== null],
  nap: (run, [name, seconds]) => (isOnePass(run) ? undefined : run.sleep(name, seconds)),
  call: (run, { name, input, ...options }) =>
    isOnePass(run) ? perform(run, input) : run.call(name, input, options),
  async receive(run, name, { topic, timeout_seconds: timeoutSeconds }) {
    return (await run.receive(name, { topic, timeoutSeconds })).map(({ input }) => input);
  },
  recurse: (run, count) =>
    Promise.all(Array.from({ length: count }, (_, at) => run.call(`${at}`, [{ recurse: count }]))),
  async question(run, { id, data, timeout }) {
    if (isOnePass(run)) return [data, null];
    return [await run.ask(id, data, { timeoutSeconds: timeout }), run.answerOf(id).by];
  },
  varying: (run, id) => run.ask(id, run.answers.size),
  unstorable: (run, name) => run.once(name, () => NaN).catch(() => 'caught'),
  later(run, seconds) {
    if (run.attempt === 1) throw new RetryLater(seconds);
  },
  skipped: (run, name) => (run.attempt === 1 ? STEPS.once(run, name) : undefined),
  async stumble(run, name) {
    STEPS.fail(run, await STEPS.once(run, name.replace('#', run.attempt)));
  },
  async effect(run, { name, ms = 0, steps = [], fails, outage, retry }) {
    const work = async (key) => {
      log(run, name, key);
      const results = await perform(run, steps);
      await sleep(ms);
      if (fails) throw new Declined(name);
      if (outage) throwDuringOutage(run, name, outage);
      return [name, ...results];
    };
    const result = await run.once(
      name,
      work,
      retry && { retry: { attempts: retry[0], delaySeconds: retry[1] } },
    );
    log(run, name, 'stored');
    return result;
  },
  /** `Promise.all` catches all errors but the first. */
  all(run, branches) {
    const started = branches.map((steps) => perform(run, steps));
    const all = Promise.all(started);
    all.catch((first) => {
      for (const branch of started) branch.catch((error) => error === first || logError(error, 'caught'));
    });
    return all;
  },
  spawn: (run, steps) => run.spawn(() => perform(run, steps)),
  /** Nothing awaits this branch. */
  stray: (run, steps) => void perform(run, steps),
  async settled(run, branches) {
    const results = await Promise.allSettled(branches.map((steps) => perform(run, steps)));
    for (const { reason } of results) logError(reason, 'caught');
    return results.map(({ value = 'failed' }) => value);
  },
  /** An error in `finally` replaces the first one, which the script has thereby caught. */
  async cleanup(run, [steps, last]) {
    let first;
    try {
      return await perform(run, steps);
    } catch (error) {
      first = error;
      throw error;
    } finally {
      await perform(run, last).catch((error) => {
        // The error of a spawned branch replaces the first one, too.
        if (!(error instanceof RunInterrupted) || error.message.includes('has ended'))
          logError(first, 'caught');
        throw error;
      });
    }
  },
  /** An effect uses a resource, which the handler closes when a parallel branch throws. */
  async resource(run, [{ name, ms }, steps]) {
    let isOpen = true;
    const use = async (key) => {
      log(run, name, key);
      await sleep(ms);
      return isOpen;
    };
    try {
      return await Promise.all([run.once(name, use), perform(run, steps)]);
    } finally {
      isOpen = false;
    }
  },
  async background(run, [first, second]) {
    const unawaited = perform(run, first);
    return [await perform(run, second), await unawaited];
  },
  /** The loser waits indefinitely. */
  race(run, [winner, loser, kind]) {
    if (isOnePass(run)) return perform(run, winner);
    const branches = [loser, winner].map((steps) => () => perform(run, steps));
    return kind === 'closing' ? run.race(branches) : Promise.race(branches.map((branch) => branch()));
  },
  /** The steps win against an effect, which ends right after the next call. In a replay, its result is there first. */
  async overtake(run, [name, steps]) {
    let release;
    const released = new Promise((resolve) => (release = resolve));
    const slow = run.once(`${name} slow`, () => released.then(() => 'slow'));
    const winner = await Promise.race([slow, perform(run, steps).then(() => 'fast')]);
    const order = STEPS.effect(run, { name: `${name} from ${winner}`, ms: 30 });
    release();
    return [await order, await slow];
  },
  /** A timeout of the language ends steps that wait indefinitely. */
  impatient: (run, steps) =>
    isOnePass(run) ? 'late' : Promise.race([perform(run, steps), sleep(50, 'late')]),
  async loop(run, [count, steps]) {
    const results = [];
    for (let at = 0; at < count; at++)
      results.push(await perform(run, JSON.parse(JSON.stringify(steps).replaceAll('$', at))));
    return results;
  },
  async attempt(run, [steps, fallback]) {
    try {
      return await perform(run, steps);
    } catch (error) {
      if (![Declined, QuestionTimeoutError, ChildRunError].some((kind) => error instanceof kind)) throw error;
      logError(error, 'caught');
      return [error.constructor.name, ...(await perform(run, fallback))];
    }
  },
};

/** Such a run never waits: it answers a question with its data, and is its own children. */
const isOnePass = (run) => run.metadata === 'one pass';

async function perform(run, steps) {
  const results = [];
  for (const step of steps) {
    const [[name, argument]] = Object.entries(step);
    results.push(await STEPS[name](run, argument, step));
  }
  return results.filter((result) => result !== undefined);
}

const stop = new AbortController();
process.on('SIGTERM', () => stop.abort());
await client.runs(namespace).serve((run) => perform(run, run.input), {
  ...{
    owner,
    agent,
    concurrency: Number(process.env.SLOTS ?? 3),
    ttlSeconds: Number(ttl),
    maxAttempts: Number(attempts),
    retryDelayMs: 1,
  },
  signal: stop.signal,
  onError: (error) => logError(error, 'reported'),
});
