import { type AttemptEnd, RUN_IDS, RUN_TYPES, type RunReport, StateError } from '#contracts';
import type { SeededStream } from './random';
import { parsed, type RunClient } from './run-client';
import type { RunBody, RunEvent } from './run-rules';

const READY = { prefix: RUN_IDS.queue, typePrefix: RUN_TYPES.queue, tags: { state: 'ready' } };
/** Short enough to expire while a worker is busy or a node is down. */
const LEASE_TTLS_MS = [300, 800, 1_500];
const DIES_SHARE = 0.05;
const FAILS_SHARE = 0.05;
const REPEATS_SHARE = 0.2;

const CHILD = JSON.stringify([
  ['emit', 'c0'],
  ['once', 'c1'],
  ['ask', 'c2'],
]);

interface Result {
  readonly name: string;
  readonly value: unknown;
}

export interface RunWorkerOptions {
  readonly name: string;
  readonly client: RunClient;
  readonly random: SeededStream;
  /** Called when the result of an effect is acknowledged. */
  readonly onStored: (ns: string, run: RunBody, effect: string, value: string) => void;
}

/** Follows the scripts of runs by the protocol of docs/reference/runs.md. It dies, fails and repeats its requests. */
export class RunWorker {
  private count = 0;

  constructor(private readonly options: RunWorkerOptions) {}

  async takeTurn(ns: string): Promise<void> {
    const { name: owner, client, random } = this.options;
    const key = `${owner} ${++this.count}`;
    const claim = {
      ns,
      filter: READY,
      owner,
      ttlMs: random.pick(LEASE_TTLS_MS),
      limit: 1,
      waitMs: 150,
      isFair: true,
    };
    const request = {
      ...claim,
      runs: { maxAttempts: 6, retryDelayMs: 20 },
      idempotency: { key, fingerprint: key },
    };
    const { last } = await client.repeat(`claim in ${ns}`, (engine, limit) =>
      engine.claim(request, { ...limit, signal: new AbortController().signal }),
    );
    if (last instanceof StateError) throw last;
    const [run, lease] = last.kind === 'done' ? last.results : [];
    if (run?.kind === 'object' && lease?.kind === 'lease')
      await this.attempt(ns, parsed<{ readonly body: RunBody }>(run.json).body, lease.lease.token);
  }

  private async attempt(ns: string, run: RunBody, token: number): Promise<unknown> {
    const { name, client, random, onStored } = this.options;
    const events = await client.events(ns, run.key);
    const stored = await client.objects(ns, `${RUN_IDS.result}${run.key}/`);
    const results = new Map(stored.map(({ body }) => body as Result).map((one) => [one.name, one.value]));
    const lastQuestion = events.map(({ type }) => type).lastIndexOf('waiting') + 1;
    const offset = run.last_wait?.offset ?? lastQuestion;
    let mutedUntil =
      run.last_wait?.place ?? (events[offset - 1]?.data as { readonly id: string } | undefined)?.id;
    let count = events.length + Number(run.restart);
    let restart: readonly RunEvent[] = run.restart ? [{ type: 'restart', data: { offset } }] : [];
    let seq = 0;
    const report = async (added: readonly RunEvent[], more: Partial<RunReport> = {}): Promise<boolean> => {
      const eventsJson = [...restart, ...added].map((event) => `${JSON.stringify(event)},`).join('');
      [restart, count] = [[], count + added.length];
      const reports = [{ id: run.id, token, seq: seq++, eventsJson, results: [], ...more }];
      const action = { type: 'report', reports, limitBytes: 1e6 } as const;
      if (random.chance(REPEATS_SHARE)) await client.act(ns, action);
      const outcome = await client.act(ns, action);
      const result = outcome?.kind === 'done' ? outcome.results[0] : undefined;
      return result?.kind === 'call' && result.outcome.kind === 'done' && !random.chance(DIES_SHARE);
    };
    const end = (how: AttemptEnd): Promise<boolean> => report([], { end: how });
    for (const [kind, text] of run.input) {
      if (random.chance(FAILS_SHARE)) return end({ type: 'retry', error: 'a scripted failure' });
      const wait = { type: 'wait', questions: [], offset: count, place: text } as const;
      if (kind === 'ask') {
        const timeoutMs = random.pick([undefined, 200]);
        if (![...run.answers, ...(run.unanswered ?? [])].some(({ id }) => id === text))
          return end({ ...wait, questions: [{ id: text, dataJson: '1', timeoutMs }] });
        if (text === mutedUntil) mutedUntil = undefined;
      } else if (kind === 'sleep' || kind === 'child') {
        const start = { type: kind, name: text, delayMs: 150, inputJson: CHILD };
        if (!results.has(text))
          return (
            (await report([], { starts: [start] })) &&
            end({ ...wait, [kind === 'sleep' ? 'sleeps' : 'children']: [text] })
          );
        if (text === mutedUntil) mutedUntil = undefined;
      } else if (kind === 'emit') {
        if (mutedUntil === undefined && !(await report([{ type: 'output', data: text }]))) return undefined;
      } else if (!results.has(text)) {
        const value = `${name} ${++this.count}`;
        if (!(await report([], { results: [{ name: text, valueJson: JSON.stringify(value) }] })))
          return undefined;
        results.set(text, value);
        onStored(ns, run, text, value);
      }
    }
    return end({ type: 'done', outputJson: JSON.stringify(Object.fromEntries(results)) });
  }
}
