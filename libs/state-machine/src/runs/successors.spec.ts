import type { OnceResult, RunReport, WaitStart } from '#contracts';
import {
  claimRuns,
  type HeldRun,
  listOf,
  MeteredGroup,
  reportRuns,
  retryRun,
  SeededStream,
  sendRun,
  startRun,
  strandedRuns,
} from '#testkit';
import { Rules } from '../index';

/**
 * Goal: however a tree of runs fails, its retries finish it without repeating an effect, and leave no object behind.
 * Method: seeded scripts on a model of a worker. It fails at random steps, and holds runs while their parents fail.
 */
const NS = 'a';
const FIRST_SEED = Number(process.env['PROPERTY_SEED'] ?? 1);
const WEEKS_MS = 3 * 604_800_000;
const FAIL = { end: { type: 'fail', error: 'the provider is down' } } as const;

/** `calls` are parallel children. With `isHandled`, the handler continues after their failures. */
type Step = 'effect' | { readonly calls: readonly Script[]; readonly isHandled: boolean };
type Script = readonly Step[];

let group: MeteredGroup;
beforeEach(() => {
  group = new MeteredGroup();
  group.succeed({ kind: 'rules', version: Rules.budget });
});

const bodyOf = (id: string): Readonly<Record<string, unknown>> =>
  group.objects(NS, `runs/run/${id}`).find((one) => one.id === `runs/run/${id}`)?.body ?? {};
const namesOfResults = (): unknown[] => group.objects(NS, 'runs/result/').map(({ body }) => body['name']);

function scriptOf(random: SeededStream, depth: number): Script {
  return listOf(random.pick([1, 2, 3]), (): Step => {
    if (depth === 0 || random.pick([true, false, false])) return 'effect';
    const calls = listOf(random.pick([1, 2, 3]), () => scriptOf(random, depth - 1));
    return { calls, isHandled: random.pick([true, false, false, false]) };
  });
}

function notesOf(step: number, failed: readonly string[]): OnceResult {
  const outcomes = failed.map((name) => ({ type: 'outcome', call: `child ${name}` }));
  const notes = [...outcomes, { type: 'call', required: { after: outcomes[0]?.call } }];
  return { name: 'agentstate.notes', call: `notes.${step}`, replayJson: JSON.stringify({ notes }) };
}

class Worker {
  /** The effects by their idempotency keys, and the failures of children that a handler has continued from. */
  readonly effects: string[] = [];
  private readonly handled = new Set<string>();
  outages = 12;

  constructor(private readonly random: SeededStream) {}

  serve(held: HeldRun): void {
    const run = bodyOf(held.id);
    const key = run['key'] as string;
    const results = group.objects(NS, `runs/result/${key}/`).map(({ body }) => body);
    const valueOf = (name: string): unknown => results.find((one) => one['name'] === name)?.['value'];
    const report = (fields: Partial<RunReport>): void => reportRuns(group, [held], fields);
    if (group.objects(NS, `runs/run/${held.id}`)[0]?.tags['stopping'])
      return report({ end: { type: 'hand_over' } });
    for (const [at, step] of (run['input'] as Script).entries()) {
      if (step === 'effect') {
        if (valueOf(`e${at}`) !== undefined) continue;
        if (this.random.pick([true, false, false]) && this.outages-- > 0) return report(FAIL);
        this.effects.push(`${(run['once_key'] as string | undefined) ?? key}/e${at}`);
        report({ results: [{ name: `e${at}`, valueJson: 'true' }] });
        continue;
      }
      const starts = step.calls.map((script, index): WaitStart => {
        return { type: 'child', name: `c${at}.${index}`, inputJson: JSON.stringify(script) };
      });
      const namesWith = (status?: string): string[] =>
        starts.flatMap(({ name }) => ((valueOf(name) as { status?: string })?.status === status ? name : []));
      const [open, failed] = [namesWith(undefined), namesWith('failed')];
      expect(namesWith('stopped')).toEqual([]);
      expect(open.filter((name) => this.handled.has(`${key} ${name}`))).toEqual([]);
      expect(JSON.stringify(results)).not.toContain("can't continue");
      if (failed.length > 0 && !step.isHandled) return report(FAIL);
      if (open.length > 0) return report({ starts, end: { type: 'wait', questions: [], children: open } });
      for (const name of failed) this.handled.add(`${key} ${name}`);
      if (failed.length > 0) report({ results: [notesOf(at, failed)] });
    }
    report({ end: { type: 'done', outputJson: 'null' } });
  }
}

it.each(listOf(25, (at) => FIRST_SEED + at))('finishes a tree that fails at random, with seed %i', (seed) => {
  const random = new SeededStream(seed);
  const worker = new Worker(random);
  let id = 'first';
  sendRun(group, NS, { id, thread: 't', inputJson: JSON.stringify(scriptOf(random, 2)) });
  let held: HeldRun[] = [];
  for (let round = 0; bodyOf(id)['status'] !== 'done'; round++) {
    expect(round).toBeLessThan(1_000);
    if (bodyOf(id)['status'] === 'failed' && random.pick([true, false])) {
      const failed = id;
      id = retryRun(group, NS, failed);
      if (random.pick([true, false]))
        group.succeed({ kind: 'write', ns: NS, operations: [{ op: 'delete', id: `runs/run/${failed}` }] });
    }
    held.push(...claimRuns(group, NS, ''));
    const served = held.filter(() => random.pick([true, false]));
    held = held.filter((one) => !served.includes(one));
    for (const one of served) worker.serve(one);
    group.nowMs += 2_000;
    group.expireDue();
  }
  expect(worker.effects).toEqual([...new Set(worker.effects)]);
  for (const one of held) worker.serve(one);
  expect(strandedRuns(group, NS)).toEqual([]);
  group.nowMs += WEEKS_MS;
  group.expireDue();
  expect(group.objects(NS)).toEqual([]);
});

function payAndFail(id: string): void {
  reportRuns(group, [startRun(group, NS, { id })], { results: [{ name: 'pay', valueJson: '1' }], ...FAIL });
}

it('deletes the results of an expired run whose id is sent again before its removal', () => {
  payAndFail('job');
  group.nowMs += WEEKS_MS;
  sendRun(group, NS, { id: 'job' });
  group.expireDue();
  expect([bodyOf('job')['status'], namesOfResults()]).toEqual(['queued', []]);
});

it('deletes the results of a failed run under the rules of 0.3, and refuses its retry afterwards', () => {
  group = new MeteredGroup();
  payAndFail('job');
  expect(group.objects(NS).map(({ id }) => id)).toEqual(['runs/run/job']);
  group.succeed({ kind: 'rules', version: Rules.budget });
  const { outcome } = group.apply({ kind: 'runs', ns: NS, action: { type: 'retry', id: 'job' } });
  expect(outcome).toMatchObject({
    code: 'conflict',
    detail: expect.stringContaining('were deleted') as string,
  });
});

it('starts the time limits of a run and of its questions again', () => {
  const questions = [
    { id: 'late', dataJson: '1', timeoutMs: 1_000 },
    { id: 'open', dataJson: '2', timeoutMs: 90_000 },
  ];
  reportRuns(group, [startRun(group, NS, { id: 'job', timeoutMs: 60_000 })], {
    stay: { isIdle: false, questions },
  });
  for (const ms of [2_000, 60_000]) {
    group.nowMs += ms;
    group.expireDue();
  }
  expect(bodyOf('job')['error']).toContain('timed out');
  const successor = bodyOf(retryRun(group, NS, 'job'));
  const until = (ms: number): string => new Date(group.nowMs + ms).toISOString();
  expect([successor['timeout_ms'], successor['worked_ms'], successor['unanswered']]).toEqual([
    60_000,
    undefined,
    [],
  ]);
  expect(successor['questions']).toMatchObject([
    { id: 'open', data: 2, until: until(90_000) },
    { id: 'late', data: 1, until: until(1_000) },
  ]);
});
