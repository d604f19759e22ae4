import { once } from 'node:events';
import {
  type BatchOperation,
  Client,
  type StoredObject,
  type WorkResult,
} from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';

const SEED = Number(process.env['SEED'] ?? 1);
const TASKS = 36;
const OPEN = { tags: { status: 'open' } };
const DONE = { tags: { status: 'done' } };
const SUCCESSES = [
  'delete',
  'patch',
  'batch delete',
  'json patch',
  'batch put',
  'own delete',
  'own patch',
] as const;
const OUTCOMES = [...SUCCESSES, 'fail', 'fail', 'fail', 'again', 'again', 'stop', 'crash'] as const;
const STEPS = ['nothing', 'nothing', 'progress', 'put', 'patch'] as const;

interface Body {
  readonly revision: number;
  readonly progress?: number;
}
type Outcome = (typeof OUTCOMES)[number];

/** A task, with its planned and its past runs. */
interface Task {
  readonly id: string;
  readonly plan: { readonly steps: readonly (typeof STEPS)[number][]; readonly outcome: Outcome }[];
  readonly runs: { readonly revision: number; readonly outcome: Outcome }[];
  revision: number;
  writes: Promise<unknown>;
}

/** The Lehmer generator. */
function choices(seed: number): <Item>(items: readonly Item[]) => Item {
  let state = (seed * 7_919) % 2_147_483_647;
  return (items) => items[(state = (state * 48_271) % 2_147_483_647) % items.length]!;
}

function resultOf(outcome: Outcome, { id, body }: StoredObject<Body>): WorkResult {
  const batch = (operation: BatchOperation): WorkResult => [{ op: 'put', id: `result/${id}` }, operation];
  if (outcome === 'patch') return DONE;
  if (outcome === 'batch delete') return batch({ op: 'delete', id });
  if (outcome === 'batch put') return batch({ op: 'put', id, body, ...DONE });
  if (outcome === 'json patch')
    return batch({ op: 'patch', id, patch: [{ op: 'replace', path: '/tags/status', value: 'done' }] });
  if (outcome === 'own patch') return [{ op: 'put', id: `result/${id}` }];
  return outcome === 'again' || outcome === 'stop' ? { not_before: '2001-01-01T00:00:00Z' } : undefined;
}

/**
 * Goal: every acknowledged version of a task is handled, or replaced by a later one that is. Method: workers on a real
 * node follow a random plan of results, failures, lost leases and stops, while producers write the tasks before, during
 * and after their runs. The last revision of each task must succeed, or be abandoned after a failure of its own.
 */
test(`work() handles the last version of every task (SEED=${SEED})`, async () => {
  const scratch = new Scratch();
  const choose = choices(SEED);
  const ids = [' a', 'b ', '.', '..', ...Array.from({ length: TASKS }, (_, at) => `task-${at}`)];
  const tasks = ids.map((id): Task => {
    const failures = choose([0, 0, 0, 3]);
    const plan = Array.from({ length: 8 }, (_, at) =>
      at < failures
        ? { steps: [], outcome: 'fail' as const }
        : { steps: [choose(STEPS), choose(STEPS)], outcome: choose(OUTCOMES) },
    );
    return { id, plan, runs: [], revision: 0, writes: Promise.resolve() };
  });
  const { url } = await scratch.start({ dataDir: await scratch.folder() });
  const queue = new Client(url, { token: null }).namespace<Body>('agent://model');
  let stop = new AbortController();
  let isOver = false;

  /** The writes to one task are in order, so its last revision is the current one. */
  const produce = (task: Task, how: string): Promise<unknown> =>
    (task.writes = task.writes.then(async () => {
      const version = { body: { revision: ++task.revision }, ...OPEN };
      const put = () => queue.put({ id: task.id, ...version });
      await (how === 'put' ? put() : queue.patch(task.id, { ...version, not_before: null }).catch(put));
    }));

  const handler: Parameters<typeof queue.work>[0] = async (object, { lease, view }) => {
    const task = tasks.find(({ id }) => id === object.id)!;
    const { steps, outcome } = task.plan.shift() ?? { steps: [], outcome: 'patch' };
    task.runs.push({ revision: object.body.revision, outcome });
    for (const step of steps) {
      if (step === 'put' || step === 'patch') await produce(task, step);
      if (step === 'progress')
        await Promise.all([1, 2].map((progress) => view.patch(task.id, { body: { progress } })));
    }
    if (outcome === 'fail') throw new Error('planned');
    if (outcome === 'crash') await lease.release();
    if (outcome === 'stop') stop.abort();
    if (outcome === 'own delete') await view.delete(task.id);
    if (outcome === 'own patch') await queue.patch(task.id, DONE, { lease });
    return resultOf(outcome, object);
  };

  const worker = async (): Promise<void> => {
    const options = {
      filter: OPEN,
      concurrency: 4,
      maxAttempts: 3,
      retryDelayMs: 1,
      ttlSeconds: 5,
      onError: () => undefined,
    };
    const workers: Promise<void>[] = [];
    // As in a rolling update, the next worker starts while the last one stops.
    for (; !isOver; stop = new AbortController()) {
      workers.push(queue.work(handler, { ...options, signal: stop.signal }));
      await once(stop.signal, 'abort');
    }
    await Promise.all(workers);
  };
  const isWaiting = ({ not_before: time }: StoredObject): boolean => !time?.startsWith('9999');
  const settled = () =>
    until('all tasks to end', async () => !(await queue.query(OPEN).all()).some(isWaiting));

  const rounds = [tasks, ...[1, 2].map(() => tasks.filter(() => choose([true, false])))];
  const working = worker();
  try {
    for (const round of rounds) {
      for (const task of [...round, ...round.filter((_, at) => at % 3 === 0)]) await produce(task, 'put');
      await settled();
      const stored = await queue.getMany(ids);
      const lost = tasks.filter(({ runs, revision }, at) => {
        const outcomes = runs.filter((run) => run.revision === revision).map(({ outcome }) => outcome);
        const expected: readonly string[] =
          stored[at]?.tags['status'] === 'open' ? ['fail', 'crash'] : SUCCESSES;
        return !expected.includes(outcomes.at(-1) ?? 'no run');
      });
      expect(lost.map(({ id, revision, runs }) => JSON.stringify({ id, revision, runs }))).toEqual([]);
    }
    expect(new Set(tasks.flatMap(({ runs }) => runs.map(({ outcome }) => outcome)))).toEqual(
      new Set(OUTCOMES),
    );
  } finally {
    isOver = true;
    stop.abort();
    await working.finally(() => scratch.clear());
  }
}, 180_000);
