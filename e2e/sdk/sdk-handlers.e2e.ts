import { once } from 'node:events';
import { SeededStream } from '#testkit';
import { Client, type Run, type RunEvent, type Runs, validOutput } from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { type Constructs, generateHandler, type Steps } from '../launcher/generated-handlers';
import { COMMIT_OF_0_3, hasCommit } from '../launcher/released-commits';
import { unpackSdks } from '../launcher/released-sdks';
import { type Effect, RunWorker } from '../launcher/run-workers';

const SEED = Number(process.env['HANDLERS_SEED'] ?? 1);
const HANDLERS = Number(process.env['HANDLERS'] ?? 8);
const REPLACEMENTS = Math.ceil(HANDLERS / 4);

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
    if (event.type === 'waiting' && !event.data.id.startsWith('never'))
      await runs.answer(id, event.data.id, event.data.data);
  }
  const output: Record<string, unknown[]> = {};
  for (const { data } of validOutput(events)) (output[(data as string).split(':')[0]!] ??= []).push(data);
  return { end: events.at(-1)!.data, output };
}

interface Conditions {
  readonly metadata?: string;
  readonly signal?: 'SIGTERM' | 'SIGKILL';
  readonly suspendAfterSeconds?: number;
  readonly otherSdks?: string;
}

const namesOf = (effects: readonly Effect[]): string[] =>
  effects.flatMap(({ name, key }) => (key === 'stored' ? [] : name)).sort();

/**
 * Goal: waits and deploys change neither the effects nor the valid output of a handler, and a kill repeats only effects in
 * flight. Method: generated handlers run in one uninterrupted pass, and again with disturbances. HANDLERS_SEED selects them.
 */
describe.each(['typescript', 'async', 'sync'] as const)(`with the %s worker (seed ${SEED})`, (name) => {
  const random = new SeededStream(SEED).fork(name);
  const generate = (changes: Partial<Constructs>): Steps[] => {
    const may = {
      waits: true,
      loops: true,
      unwinding: true,
      races: name !== 'sync',
      plainWork: false,
      errors: false,
      ...changes,
    };
    return Array.from({ length: HANDLERS }, (_, at) => generateHandler(random, `${at}`, 2, may));
  };
  const sets = {
    replayable: generate({}),
    staying: generate({ plainWork: true }),
    released: generate({ unwinding: false, races: false }),
  };
  const passes = new Map<Steps[], ReturnType<typeof serveAll>>();
  let namespaces = 0;

  async function serveAll(scripts: Steps[], { metadata, signal, ...options }: Conditions) {
    const ns = `${name}-${++namespaces}`;
    // A worker that stops during the response to its claim leaves those runs until their leases expire.
    const ttlSeconds = signal === 'SIGKILL' ? 3 : 20;
    const worker = new RunWorker(name, {
      endpoints: [url],
      ns,
      ...options,
      ttlSeconds,
      maxAttempts: 100,
      slots: HANDLERS,
    });
    scratch.keep({ stop: () => Promise.resolve(worker.process.kill('SIGKILL')) });
    const runs = new Client(url, { token: null }).runs(ns);
    const sent = await Promise.all(scripts.map((script, at) => runs.send(`${at}`, script, { metadata })));
    const all = Promise.all(sent.map((run) => outcomeOf(runs, run)));
    const effectCounts = Array.from({ length: signal ? REPLACEMENTS : 0 }, () => 1 + random.below(12));
    const outcomes = await (signal ? worker.replaceDuring(all, signal, effectCounts) : all);
    // All lines of a process have been read after its end.
    worker.process.kill('SIGKILL');
    await once(worker.process, 'close');
    return { outcomes, effects: worker.effects };
  }

  function onePass(scripts: Steps[]) {
    if (!passes.has(scripts)) passes.set(scripts, serveAll(scripts, { metadata: 'one pass' }));
    return passes.get(scripts)!;
  }

  async function expectAsInOnePass(scripts: Steps[], conditions: Conditions) {
    const expected = await onePass(scripts);
    const { outcomes, effects } = await serveAll(scripts, conditions);
    expect(expected.outcomes).toMatchObject(scripts.map(() => ({ end: { status: 'done' } })));
    expect(outcomes).toEqual(expected.outcomes);
    expect(namesOf(effects)).toEqual(namesOf(expected.effects));
  }

  test.each<[string, keyof typeof sets, Conditions]>([
    ['waits in memory', 'replayable', {}],
    ['replays after every wait', 'replayable', { suspendAfterSeconds: 0 }],
    ['deploys', 'staying', { signal: 'SIGTERM' }],
  ])('%s repeat nothing', (_, set, conditions) => expectAsInOnePass(sets[set], conditions));

  if (hasCommit(COMMIT_OF_0_3))
    test('workers of 0.3.0 take turns with these', async () => {
      const otherSdks = unpackSdks(COMMIT_OF_0_3, await scratch.folder());
      await expectAsInOnePass(sets.released, { signal: 'SIGTERM', otherSdks });
    });
  else test.skip('left out: this clone lacks the commit of 0.3.0', () => undefined);

  test('a kill repeats only an effect in flight, with its key', async () => {
    const expected = await onePass(sets.staying);
    const { outcomes, effects } = await serveAll(sets.staying, { signal: 'SIGKILL' });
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
