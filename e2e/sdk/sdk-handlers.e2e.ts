import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { SeededStream } from '#testkit';
import { Client, type Run, type RunEvent, type Runs, validOutput } from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { type Effect, RunWorker } from '../launcher/run-workers';

const SEED = Number(process.env['HANDLERS_SEED'] ?? 1);
const HANDLERS = Number(process.env['HANDLERS'] ?? 12);
const REPLACEMENTS = Math.ceil(HANDLERS / 4);

type Steps = readonly object[];

/** Returns a script for the workers of sdks/runs. Each name begins with the path of its branch. */
function generate(
  random: SeededStream,
  branch: string,
  depth: number,
  may = { wait: true, loop: true },
): Steps {
  return Array.from({ length: 1 + random.below(depth > 0 ? 4 : 2) }, (_, at): Steps => {
    const name = `${branch}:${random.below(1e6)}${may.loop ? '' : '-$'}`;
    const inner = (path = branch, changes = {}): Steps =>
      generate(random, path, depth - 1, { ...may, ...changes });
    const effect = { name, ms: random.pick([0, 30, 120]) };
    const simple = [[{ emit: name }], [{ emit: name }], [{ effect }]];
    const waits = [
      [{ question: { id: 'approve', data: name } }],
      [{ nap: [name, 0.05] }],
      [{ call: { name, input: [{ effect }] } }],
    ];
    const failing = [{ effect: { ...effect, fails: true } }];
    const nested = (): Steps[] => [
      [{ all: [inner(`${branch}.${at}a`), inner(`${branch}.${at}b`)] }],
      [{ all: [[{ effect: { name, ms: 120 } }], inner(`${branch}.${at}c`)] }],
      [{ effect: { ...effect, steps: inner(branch, { wait: false }) } }],
      [{ attempt: [failing, inner()] }],
      [{ attempt: [failing, []] }, { attempt: [failing, []] }, { effect }],
      ...(may.loop ? [[{ loop: [2, inner(branch, { loop: false })] }]] : []),
    ];
    return random.pick([...simple, ...(may.wait ? waits : []), ...(depth > 0 ? nested() : [])]);
  }).flat();
}

const scratch = new Scratch();
let url: string;
beforeAll(async () => {
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
});
afterAll(() => scratch.clear());

/** Answers each question with its data. Returns the result, and the valid output of each branch in its order. */
async function outcomeOf(runs: Runs, { id }: Run): Promise<object> {
  const events: RunEvent[] = [];
  for await (const event of runs.events(id)) {
    events.push(event);
    if (event.type === 'waiting') await runs.answer(id, event.data.id, event.data.data);
  }
  const output: Record<string, unknown[]> = {};
  for (const { data } of validOutput(events)) (output[(data as string).split(':')[0]!] ??= []).push(data);
  return { end: events.at(-1)!.data, output };
}

const namesOf = (effects: readonly Effect[]): string[] =>
  effects.flatMap(({ name, key }) => (key === 'stored' ? [] : name)).sort();

/**
 * Goal: waits and deploys change neither the effects nor the valid output of a handler, and a kill repeats only effects in
 * flight. Method: generated handlers run in one uninterrupted pass, and again with disturbances. HANDLERS_SEED selects them.
 */
describe.each(['typescript', 'async', 'sync'] as const)(`with the %s worker (seed ${SEED})`, (name) => {
  const random = new SeededStream(SEED).fork(name);
  const scripts = Array.from({ length: HANDLERS }, (_, at) => generate(random, `${at}`, 2));
  let expected: Awaited<ReturnType<typeof serveAll>>;

  async function serveAll(metadata: string, signal?: 'SIGTERM' | 'SIGKILL') {
    // A worker that stops during the response to its claim leaves those runs until their leases expire.
    const ttlSeconds = signal === 'SIGKILL' ? 3 : 20;
    const worker = new RunWorker(name, {
      endpoints: [url],
      ns: name,
      ttlSeconds,
      maxAttempts: 100,
      slots: HANDLERS,
    });
    scratch.keep({ stop: () => Promise.resolve(worker.process.kill('SIGKILL')) });
    const runs = new Client(url, { token: null }).runs(name);
    const sent = await Promise.all(scripts.map((script, at) => runs.send(`${at}`, script, { metadata })));
    let isOver = false;
    const all = Promise.all(sent.map((run) => outcomeOf(runs, run))).finally(() => (isOver = true));
    for (let left = signal ? REPLACEMENTS : 0; left > 0; left--) {
      const count = worker.effects.length + 1 + random.below(12);
      while (!isOver && worker.effects.length < count) await delay(1);
      if (!isOver) await worker.replace(signal!);
    }
    const outcomes = await all;
    // All lines of a process have been read after its end.
    worker.process.kill('SIGKILL');
    await once(worker.process, 'close');
    return { outcomes, effects: worker.effects };
  }

  beforeAll(async () => {
    expected = await serveAll('one pass');
  });

  test('waits and deploys repeat nothing', async () => {
    const { outcomes, effects } = await serveAll('deploys', 'SIGTERM');
    expect(outcomes).toEqual(expected.outcomes);
    expect(namesOf(effects)).toEqual(namesOf(expected.effects));
  });

  test('a kill repeats only an effect in flight, with its key', async () => {
    const { outcomes, effects } = await serveAll('kills', 'SIGKILL');
    expect(outcomes).toEqual(expected.outcomes);
    const [keys, stored] = [new Map<string, string>(), new Set<string>()];
    for (const { name: effect, key } of effects) {
      if (key === 'stored') stored.add(effect);
      else expect([effect, stored.has(effect), keys.get(effect) ?? key]).toEqual([effect, false, key]);
      if (key !== 'stored') keys.set(effect, key);
    }
    expect([...keys.keys()].sort()).toEqual([...new Set(namesOf(expected.effects))]);
  });
});
