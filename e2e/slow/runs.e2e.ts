import { once } from 'node:events';
import net from 'node:net';
import { seededRandom } from '#testkit';
import { Client, type RunEvent, type Runs, validOutput } from '../../sdks/typescript/client/src';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import { RunWorker } from '../launcher/run-workers';

const NS = 'agent://support';
const SEED = Number(process.env['RUNS_SEED'] ?? 1);
/** With a given seed, each fault meets a worker of each language. */
const IS_FULL = process.env['RUNS_SEED'] !== undefined;
/** As many as the three workers have slots, so that each of them gets runs. */
const THREADS = 9;
const WORDS = Array.from({ length: 30 }, (_, at) => `word ${at}`);
const PATIENCE_MS = 120_000;

/** A worker's connections to the nodes. While it is closed, their bytes wait, and they arrive when it opens. */
class Gate {
  private readonly sockets = new Set<net.Socket>();
  private isOpen = true;

  async to(url: string, cluster: Cluster): Promise<string> {
    const server = net.createServer((worker) => {
      const node = net.connect(Number(new URL(url).port), '127.0.0.1');
      this.forward(worker, node);
      this.forward(node, worker);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    cluster.atEnd(() => server.close());
    return `http://127.0.0.1:${(server.address() as net.AddressInfo).port}`;
  }

  set(isOpen: boolean): void {
    this.isOpen = isOpen;
    for (const socket of this.sockets) socket[isOpen ? 'resume' : 'pause']();
  }

  private forward(from: net.Socket, to: net.Socket): void {
    this.sockets.add(from.setNoDelay());
    from.on('data', (bytes) => to.write(bytes)).on('error', () => undefined);
    from.on('close', () => this.sockets.delete(from) && to.end());
    if (!this.isOpen) from.pause();
  }
}

const say = (words: readonly string[], checkpoint: string): object[] =>
  words.flatMap((token, at) => [{ token }, at % 10 === 9 ? { save: checkpoint } : { sleep: 30 }]);

/**
 * Goal: the promises of runs hold while workers are killed, frozen, cut off and shut down, and leaders change. Method:
 * three workers, one for each client. In each round, one of them has a fault in the middle of its runs, and recovers when
 * the others have brought those runs to a question. Its late writes then meet open streams. RUNS_SEED selects the faults.
 */
test(`runs keep their promises during faults (seed ${SEED})`, async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    const random = seededRandom(SEED);
    const endpoints = cluster.nodes.map(({ url }) => url);
    const client = new Client({ endpoints, token: null });
    const runs = client.runs(NS);
    const start = async (name: RunWorker['name']) => {
      const gate = new Gate();
      const gated = await Promise.all(endpoints.map((url) => gate.to(url, cluster)));
      const worker = new RunWorker(name, { endpoints: gated, ns: NS, ttlSeconds: 3, maxAttempts: 100 });
      cluster.atEnd(() => worker.process.kill('SIGKILL'));
      return { worker, gate };
    };
    const [typescript, asynchronous, blocking] = [
      await start('typescript'),
      await start('async'),
      await start('sync'),
    ];
    const oneEach = { kill: blocking, freeze: typescript, cut: asynchronous };
    const rounds = (['kill', 'freeze', 'cut'] as const)
      .flatMap((fault) => {
        const victims = IS_FULL ? [typescript, random(2) === 0 ? asynchronous : blocking] : [oneEach[fault]];
        return victims.map((victim) => ({ fault, ...victim }));
      })
      .map((round) => ({ ...round, place: random(1_000) }))
      .sort((a, b) => a.place - b.place);

    for (const [round, { fault, worker, gate }] of rounds.entries()) {
      const threads = Array.from({ length: THREADS }, (_, at) => `${round}-${at}`);
      const send = (thread: string, id: string) =>
        runs.send(
          thread,
          [{ once: 'look' }, ...say(WORDS, thread), { ask: 'ok' }, { once: 'pay' }, { token: 'paid' }],
          { id },
        );
      await Promise.all(threads.map((thread) => send(thread, thread)));
      // A worker that has just been replaced may have missed these runs.
      while (!worker.effects.some(({ run }) => threads.includes(run))) {
        const extra = `${round}-${threads.length}`;
        await send(extra, threads[threads.push(extra) - 1] ?? '');
        await until('the run to start', async () => (await runs.get(extra)).attempts > 0, PATIENCE_MS);
      }
      const readers = threads.map((id) => follow(runs, id, 1 + random(20)));
      await Promise.all(
        threads.map((thread) =>
          runs.send(thread, [{ token: 'so far' }, { sleep: 600_000 }], { id: `${thread} next` }),
        ),
      );
      await until('the victim to speak', () => isSpeaking(runs, worker.name, threads), PATIENCE_MS);

      if (fault === 'kill') await worker.replace('SIGKILL');
      else if (fault === 'freeze') worker.process.kill('SIGSTOP');
      else gate.set(false);
      const restarted = round % 3 === 1 ? (await cluster.leader()).restart() : undefined;
      for (const id of threads) expect(await runs.wait(id)).toMatchObject({ status: 'waiting' });
      await restarted;
      worker.process.kill('SIGCONT');
      gate.set(true);
      await until(
        'waiting runs to have no lease',
        async () => {
          const { json } = await client.request('GET', `/v1/${encodeURIComponent(NS)}/leases`);
          return (json as unknown[]).length === 0;
        },
        PATIENCE_MS,
      );

      await Promise.all(threads.map((id) => answerTwice(endpoints, id)));
      if (fault === 'freeze') await worker.replace('SIGTERM');
      await Promise.all(threads.map((id) => stopInMidAnswer(runs, `${id} next`)));
      const effects = [typescript, asynchronous, blocking].flatMap((one) => one.worker.effects);
      for (const [at, id] of threads.entries()) {
        const events = await follow(runs, id, Infinity);
        // A live reader may get a question before its answer, and then without `outcome`.
        const answered = (await readers[at])?.map((event) =>
          event.type === 'waiting' ? { ...event, data: { outcome: 'answered', ...event.data } } : event,
        );
        expect(answered).toEqual(events);
        expect(events.at(-1)).toMatchObject({ data: { status: 'done' } });
        const words = validOutput(events).map(({ data }) => (data as string[])[0]);
        expect({ fault, id, words }).toEqual({ fault, id, words: [...WORDS, 'paid'] });
        await expectOneWriter(client, id, events);
        for (const name of ['look', 'pay']) {
          const keys = new Set(
            effects.filter((one) => one.run === id && one.name === name).map(({ key }) => key),
          );
          expect(keys.size).toBe(1);
          await expectOneResult(client, id, [...keys].join());
        }
      }
    }
  });
}, 600_000);

/** Reads all events, with a new reader after each `count` of them. */
async function follow(runs: Runs, id: string, count: number): Promise<RunEvent[]> {
  const events: RunEvent[] = [];
  while (events.at(-1)?.type !== 'end') {
    for await (const event of runs.events(id, { after: events.at(-1)?.offset }))
      if (events.push(event) % count === 0) break;
  }
  return events;
}

/** Also true if the worker has no runs left, so that a slow test continues. */
async function isSpeaking(runs: Runs, worker: string, ids: readonly string[]): Promise<boolean> {
  const own = (await runs.list({ status: 'running' })).find(
    (run) => run.worker === worker && ids.includes(run.id),
  );
  return own === undefined || !(await runs.events(own.id, { after: 1 }).next()).done;
}

async function answerTwice(endpoints: readonly string[], id: string): Promise<void> {
  const answer = (actor: string) =>
    new Client({ endpoints, token: null, actor }).runs(NS).answer(id, 'ok', actor);
  const results = await Promise.allSettled(['ann', 'bob'].map(answer));
  const by = results[0]?.status === 'fulfilled' ? 'ann' : 'bob';
  expect(by === 'ann' ? results : results.reverse()).toMatchObject([
    { value: { answers: [{ value: by, by }] } },
    { reason: { name: 'AlreadyAnsweredError', by } },
  ]);
}

async function stopInMidAnswer(runs: Runs, id: string): Promise<void> {
  for await (const { type } of runs.events(id)) if (type === 'output') await runs.stop(id);
  const events = await follow(runs, id, Infinity);
  expect(events.find(({ type }) => type === 'output')).toMatchObject({
    data: ['so far', expect.any(Number)],
  });
  expect(events.at(-1)).toMatchObject({ data: { status: 'stopped' } });
}

/** Fencing tokens never decrease in a run's events and checkpoints, and the next run starts after its end. */
async function expectOneWriter(client: Client, id: string, events: readonly RunEvent[]): Promise<void> {
  const versions = async (object: string) =>
    (await client.history<{ status: string }>(NS, object).all())
      .flatMap((one) => (one.deleted ? [] : one))
      .reverse();
  const spoken = events.flatMap(({ type, data }) => (type === 'output' ? (data as number[]).slice(1) : []));
  const saved = (await versions(id)).map(({ body }) => Number(body));
  for (const tokens of [spoken, saved]) expect(tokens).toEqual(tokens.toSorted((a, b) => a - b));
  const started = (await versions(`runs/run/${id} next`)).find(({ body }) => body.status === 'running');
  expect(started?.commit_seq).toBeGreaterThan(
    (await versions(`runs/run/${id}`)).at(-1)?.commit_seq ?? Infinity,
  );
}

/** A result is stored once, and deleted with the end of its run. */
async function expectOneResult(client: Client, id: string, key: string): Promise<void> {
  const { body } = await client.get<{ key: string }>(NS, `runs/run/${id}`);
  const versions = await client.history(NS, `runs/result/${body.key}/${key}`).all();
  expect(versions.map(({ deleted }) => deleted === true)).toEqual([true, false]);
}
