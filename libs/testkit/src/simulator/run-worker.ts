import { RUN_IDS, RUN_TYPES, StateError } from '#contracts';
import { RunAttempt, type RunWorkerOptions } from './run-attempt';
import { parsed } from './run-client';
import type { RunBody } from './run-rules';

const READY = { prefix: RUN_IDS.queue, typePrefix: RUN_TYPES.queue, tags: { state: 'ready' } };
/** Short enough to expire while a worker is busy or a node is down. */
const LEASE_TTLS_MS = [300, 800, 1_500];
/** The other claims are those of a worker of 0.3. */
const LISTENS_SHARE = 0.7;

/** Follows the scripts of runs by the protocol of docs/reference/run-workers.md. It dies, fails and repeats its requests. */
export class RunWorker {
  private count = 0;

  constructor(private readonly options: RunWorkerOptions) {}

  async takeTurn(ns: string): Promise<void> {
    const { name: owner, client, random, settings } = this.options;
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
      runs: {
        maxAttempts: 6,
        retryDelayMs: 20,
        listener: random.chance(LISTENS_SHARE) ? owner : undefined,
        ...settings,
      },
      idempotency: { key, fingerprint: key },
    };
    const { last } = await client.repeat(`claim in ${ns}`, (engine, limit) =>
      engine.claim(request, { ...limit, signal: new AbortController().signal }),
    );
    if (last instanceof StateError) throw last;
    const [run, lease] = last.kind === 'done' ? last.results : [];
    if (run?.kind !== 'object' || lease?.kind !== 'lease') return;
    const { body } = parsed<{ readonly body: RunBody }>(run.json);
    await new RunAttempt(this.options, ns, body, lease.lease.token).follow();
  }
}
