import { setTimeout as delay } from 'node:timers/promises';
import type { Client, Runs, RunWait } from '../../../sdks/typescript/client/src';
import { until } from '../../../tools/launcher/until';
import type { Effect } from '../run-workers';

/** A script for the workers of sdks/runs, and its result. */
interface Script {
  readonly steps: readonly object[];
  readonly results: readonly unknown[];
}

/** Puts steps between two effects. An effect returns the number of its attempt, so a failed attempt changes the output. */
const betweenEffects = ({ steps, results }: Script): Script => ({
  steps: [{ once: 'before' }, ...steps, { once: 'after' }],
  results: [1, ...results, 1],
});
const PLAIN = betweenEffects({ steps: [], results: [] });
const QUESTION = betweenEffects({ steps: [{ ask: 'approval' }], results: ['yes'] });
const PARENT = betweenEffects({
  steps: [{ all: ['left', 'right'].map((name) => [{ call: { name, input: QUESTION.steps } }]) }],
  results: [[[QUESTION.results], [QUESTION.results]]],
});
const timer = (seconds: number): Script =>
  betweenEffects({ steps: [{ nap: ['timer', seconds] }], results: [] });

const PAUSE_BETWEEN_RUNS_MS = 250;

/** The runs of one namespace, and the output and the effects that each must have. */
export class Tenant {
  private readonly runs: Runs;
  /** By id, with the children. */
  private readonly outputs = new Map<string, unknown>();
  /** Each element has runs that wait together: one for its answer, and a parent for two children with questions. */
  private readonly approvals: { readonly parent: string; readonly asking: readonly string[] }[] = [];
  /** The seconds that each run with a timer sleeps, by id. */
  private readonly timers = new Map<string, number>();
  private sending: Promise<void> | undefined;
  private isSending = false;

  constructor(
    client: Client,
    readonly ns: string,
  ) {
    this.runs = client.runs(ns);
  }

  /** Adds the waiting runs for one call of `approve`. */
  async openApprovals(): Promise<void> {
    const question = await this.send(QUESTION);
    const parent = await this.send(PARENT);
    const children = await until(`the children of ${parent}`, async () => {
      const ids = (await this.runs.list({ parent })).map(({ id }) => id);
      return ids.length === 2 && ids;
    });
    for (const id of children) this.outputs.set(id, QUESTION.results);
    const asking = [question, ...children];
    for (const id of asking) await this.waitsFor(id, 'question');
    await this.waitsFor(parent, 'child');
    this.approvals.push({ parent, asking });
  }

  /** Answers the questions of the oldest `openApprovals`, and resolves when its runs are done. */
  async approve(): Promise<void> {
    const { parent, asking } = this.approvals.shift()!;
    for (const id of asking) await this.runs.answer(id, 'approval', 'yes');
    for (const id of [...asking, parent]) await this.expectDone(id);
  }

  /** Sends a run that sleeps, and resolves when its timer is stored. */
  async startTimer(seconds: number): Promise<void> {
    const id = await this.send(timer(seconds));
    this.timers.set(id, seconds);
    await until(`the timer of ${id}`, async () => {
      const { status, waitsFor } = await this.runs.get(id);
      return status === 'done' || waitsFor.some(({ type }) => type === 'sleep');
    });
  }

  /** Resolves when the runs with timers are done. Checks by the server's times that none has skipped its sleep. */
  async awaitTimers(): Promise<void> {
    for (const [id, seconds] of this.timers) {
      await this.expectDone(id);
      const { createdAt, updatedAt } = await this.runs.get(id);
      expect(Date.parse(updatedAt) - Date.parse(createdAt)).toBeGreaterThanOrEqual(seconds * 1_000);
    }
  }

  /** Sends a short run, and returns its id. */
  enqueue(): Promise<string> {
    return this.send(PLAIN);
  }

  /** Sends a short run, and resolves when it is done. */
  async complete(): Promise<void> {
    await this.expectDone(await this.enqueue());
  }

  /** Sends one short run after the other, until `stopSending`. */
  keepSending(): void {
    this.isSending = true;
    this.sending = (async () => {
      while (this.isSending) {
        await this.complete();
        await delay(PAUSE_BETWEEN_RUNS_MS);
      }
    })();
    // `stopSending` reports the failure.
    this.sending.catch(() => undefined);
  }

  async stopSending(): Promise<void> {
    this.isSending = false;
    await this.sending;
  }

  /** The ids of the runs whose questions have no answer yet. */
  get asking(): readonly string[] {
    return this.approvals.flatMap(({ asking }) => asking);
  }

  async expectAllDone(): Promise<void> {
    for (const id of this.outputs.keys()) await this.expectDone(id);
    expect((await this.runs.list()).map(({ id }) => id).sort()).toEqual([...this.outputs.keys()].sort());
  }

  /** Checks that the workers have run both effects of every run exactly once. */
  expectEffects(effects: readonly Effect[]): void {
    const own = effects.filter(({ run }) => this.outputs.has(run)).map(({ run, name }) => `${run} ${name}`);
    const expected = [...this.outputs.keys()].flatMap((id) => [`${id} before`, `${id} after`]);
    expect(own.sort()).toEqual(expected.sort());
  }

  private async send({ steps, results }: Script): Promise<string> {
    const id = `${this.ns.replace('/', '-')}-${this.outputs.size}`;
    this.outputs.set(id, results);
    await this.runs.send(id, steps, { id });
    return id;
  }

  private waitsFor(id: string, type: RunWait['type']): Promise<boolean> {
    return until(`${id} to wait for a ${type}`, async () =>
      (await this.runs.get(id)).waitsFor.some((wait) => wait.type === type),
    );
  }

  private async expectDone(id: string): Promise<void> {
    const { status, output, error } = await this.runs.wait(id, { timeoutSeconds: 120 });
    expect({ id, status, output, error }).toEqual({
      id,
      status: 'done',
      output: this.outputs.get(id),
      error: null,
    });
  }
}
