import { once } from 'node:events';
import { SeededStream } from '#testkit';
import { Client, ConflictError, NotFoundError, type Run, type Runs } from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { generateHandler } from '../launcher/generated-handlers';
import { type Link, repeatedEffects } from '../launcher/repeated-effects';
import { type Effect, RunWorker } from '../launcher/run-workers';

const SEED = Number(process.env['HANDLERS_SEED'] ?? 1);
const HANDLERS = Number(process.env['HANDLERS'] ?? 6);
const REPLACEMENTS = Math.ceil(HANDLERS / 8);
/** Each retry gets past an outage. No script has this many. */
const MAX_RETRIES = 40;
/** With a version, an effect whose error was not stored is not called again after the clean-up of that error. */
const DIVERGENCE = /the replay calls once "(.*?)" where an earlier attempt called \w+ "(.*?)"/;

/** Its branch fails again in the second attempt, after the worker has reported the first error. */
const REPEATED_STRAY_ERROR = [
  { stray: [{ effect: { name: `${HANDLERS}:stray`, outage: 2 } }] },
  { effect: { name: `${HANDLERS}:main`, ms: 120, outage: 1 } },
];

const scratch = new Scratch();
let url: string;
beforeAll(async () => {
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
});
afterAll(() => scratch.clear());

interface Conditions {
  readonly version?: string;
  readonly signal?: 'SIGTERM' | 'SIGKILL';
  readonly suspendAfterSeconds?: number;
}

const CONDITIONS: [string, Conditions][] = [
  ['replays after every wait', { suspendAfterSeconds: 0 }],
  ['a version and deploys', { version: '1', signal: 'SIGTERM' }],
];
// Each kill costs the time of a lease, so only the full set has them.
if (process.env['HANDLERS'])
  CONDITIONS.push([
    'a version, replays and kills',
    { version: '1', suspendAfterSeconds: 0, signal: 'SIGKILL' },
  ]);

type FinishedLink = Link & Pick<Run, 'status' | 'error'>;

/** Answers each question, unless the attempt has ended before that. */
async function endOf(runs: Runs, id: string): Promise<Pick<Run, 'status' | 'error'>> {
  for (;;) {
    const { status, error, questions } = await runs.wait(id);
    if (status !== 'waiting') return { status, error };
    for (const question of questions)
      await runs.answer(id, question.id, question.data).catch((refusal: unknown) => {
        if (!(refusal instanceof ConflictError || refusal instanceof NotFoundError)) throw refusal;
      });
  }
}

/** Retries a run, from the step that the server names if it refuses that. */
async function successorOf(runs: Runs, id: string, fromStep: string | undefined): Promise<Link> {
  try {
    return { id: (await runs.retry(id, { fromStep })).id, fromStep };
  } catch (error) {
    const named = error instanceof ConflictError && error.problem.from_step;
    if (!named || fromStep !== undefined) throw error;
    return successorOf(runs, id, named);
  }
}

/** Retries a run until it is done. The first retry may start from an effect that has succeeded. */
async function chainOf(runs: Runs, run: Run, random: SeededStream, log: readonly Effect[]) {
  const chain: FinishedLink[] = [{ id: run.id, ...(await endOf(runs, run.id)) }];
  const stored = log.filter((effect) => effect.run === run.id && effect.key === 'stored');
  let fromStep = random.chance(0.4) && stored.length > 0 ? random.pick(stored).name : undefined;
  while (chain.at(-1)!.status === 'failed' && chain.length <= MAX_RETRIES) {
    const { id, error } = chain.at(-1)!;
    const link = await successorOf(runs, id, DIVERGENCE.exec(error ?? '')?.[2] ?? fromStep);
    chain.push({ ...link, ...(await endOf(runs, link.id)) });
    fromStep = undefined;
  }
  return chain;
}

/**
 * Goal: whatever fails, no effect is stored twice, no error disappears, and retries finish the run once its outages are
 * over. Method: generated handlers with outages, whose workers log each call and each error. HANDLERS_SEED selects them.
 */
describe.each(['typescript', 'async', 'sync'] as const)(`with the %s worker (seed ${SEED})`, (name) => {
  test.concurrent.each(CONDITIONS)(
    'errors pass and none is lost, with %s',
    async (title, { signal, ...options }) => {
      const random = new SeededStream(SEED).fork(`${name} ${title}`);
      const may = { waits: true, loops: true, unwinding: true, races: false, plainWork: false, errors: true };
      const scripts = Array.from({ length: HANDLERS }, (_, at) => generateHandler(random, `${at}`, 2, may));
      scripts.push(REPEATED_STRAY_ERROR);
      const ns = `${name}-${title.replaceAll(/\W+/g, '-')}`;
      const worker = new RunWorker(name, {
        endpoints: [url],
        ns,
        ...options,
        ttlSeconds: signal === 'SIGKILL' ? 3 : 20,
        maxAttempts: 3,
        slots: scripts.length,
      });
      scratch.keep({ stop: () => Promise.resolve(worker.process.kill('SIGKILL')) });
      const runs = new Client(url, { token: null }).runs(ns);
      const all = Promise.all(
        scripts.map(async (script, at) =>
          chainOf(runs, await runs.send(`${at}`, script), random.fork(`${at}`), worker.effects),
        ),
      );
      const effectCounts = Array.from({ length: REPLACEMENTS }, () => 1 + random.below(40));
      const chains = await (signal ? worker.replaceDuring(all, signal, effectCounts) : all);
      // All lines of a process have been read after its end.
      worker.process.kill('SIGTERM');
      await once(worker.process, 'close');

      // A killed process takes its latest errors with it, and its runs can fail for that reason.
      const isKilled = signal === 'SIGKILL';
      const raised = worker.sightings.filter(
        ({ as, error }) => as === 'raised' && (!isKilled || error.includes(`(${worker.process.pid}.`)),
      );
      const seen = new Set(worker.sightings.flatMap(({ as, error }) => (as === 'raised' ? [] : error)));
      const problems = chains.flatMap((chain, at) => {
        const isOwn = (text: string): boolean => Number.parseInt(text) === at;
        const log = worker.effects.filter((effect) => isOwn(effect.name));
        const failures = chain.flatMap(({ error }) => error ?? []);
        const isLost = (error: string): boolean =>
          !seen.has(error) && !failures.some((text) => text.includes(error));
        const isExpected = (text: string): boolean => {
          const [, heldBack] = (options.version && DIVERGENCE.exec(text)) || [];
          if (heldBack)
            return worker.sightings.some(({ error }) => error.startsWith(`${heldBack} is down (`));
          // A shutdown can cut off the response to a claim, and the server then counts a death.
          return text.includes(' is down (') || (signal !== undefined && text.includes('died'));
        };
        const found = [
          ...repeatedEffects(log, chain),
          ...raised.flatMap(({ error }) =>
            isOwn(error) && isLost(error) ? `the error ${error} is lost` : [],
          ),
          ...failures.filter((text) => !isExpected(text)),
          ...(chain.at(-1)!.status === 'done' ? [] : ['no retry has finished the run']),
        ];
        const retries = chain.slice(1).map(({ fromStep }) => fromStep ?? null);
        return found.length > 0 ? { found, retries, script: JSON.stringify(scripts[at]) } : [];
      });
      expect(problems).toEqual([]);
      expect(worker.sightings).not.toEqual([]);
    },
  );
});
