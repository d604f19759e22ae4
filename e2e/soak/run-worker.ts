// A worker process. It prints what its handler does, so that the checks don't depend on the cluster's own records.
import { randomUUID } from 'node:crypto';
import { writeSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import * as sdk from '#client';
import { type Cause, causeOf } from './ledger';
import { AGENTS, EFFECT_MS, type Order, resultId } from './orders';

type Step =
  | { readonly type: 'started' | 'sleeping' | 'woken' }
  /** The function of `once` was called, and will return this receipt. */
  | { readonly type: 'called'; readonly name: string; readonly key: string; readonly receipt: string }
  /** `once` has returned a new or a stored result. */
  | { readonly type: 'returned'; readonly name: string; readonly receipt: string }
  /** `once` has thrown although the worker had its lease. */
  | { readonly type: 'threw'; readonly name: string };

/** `token` is the fencing token of the attempt. */
export type Report = Step & {
  readonly label: string;
  readonly namespace: string;
  /** The agent for which the handler was registered. */
  readonly agent: string | undefined;
  readonly token: number;
  readonly atMs: number;
};
export type WorkerLine =
  Report | { readonly type: 'error'; readonly text: string; readonly cause: Cause | undefined };

/** Synchronous, so that a kill loses no line. */
const print = (line: WorkerLine): void => void writeSync(1, `${JSON.stringify(line)}\n`);

const client = new sdk.Client({ token: null });
const onError = (error: unknown): void =>
  print({ type: 'error', text: String(error), cause: causeOf(sdk, error) });

/** Writes an object of the application into the run's namespace. An outage must not use up the attempts of the run. */
async function storeResult(run: sdk.RunContext<Order>, body: string): Promise<void> {
  const { namespace, input, lease, signal } = run;
  for (;;) {
    try {
      await client.put(namespace, { id: resultId(input.label), body }, { lease, signal });
      return;
    } catch (error) {
      if (signal.aborted || causeOf(sdk, error) === undefined) throw error;
      onError(error);
      await delay(EFFECT_MS);
    }
  }
}

async function handle(run: sdk.RunContext<Order>, agent?: string): Promise<unknown> {
  const { label, children, sleepSeconds = 0 } = run.input;
  const report = (step: Step): void =>
    print({ ...step, label, namespace: run.namespace, agent, token: run.lease.token, atMs: Date.now() });
  const effect = async (name: string): Promise<string> => {
    try {
      const receipt = await run.once(name, (key) => {
        const receipt = randomUUID();
        report({ type: 'called', name, key, receipt });
        return delay(EFFECT_MS, receipt);
      });
      report({ type: 'returned', name, receipt });
      return receipt;
    } catch (error) {
      if (!run.lease.signal.aborted) report({ type: 'threw', name });
      throw error;
    }
  };
  report({ type: 'started' });
  if (children === undefined) return effect('work');
  const quote = await effect('quote');
  await run.emit(quote);
  const approval = await run.ask('approve', quote);
  const charge = await effect('charge');
  await run.emit(charge, { wait: false });
  report({ type: 'sleeping' });
  await run.sleep('delivery', sleepSeconds);
  report({ type: 'woken' });
  const isInPool = run.pattern !== undefined;
  const call = (name: string): Promise<unknown> =>
    run.call(name, { label: `${label}/${name}` }, { agent: isInPool ? AGENTS.child : undefined });
  const results = await Promise.all(children.map(call));
  if (isInPool) await storeResult(run, charge);
  await run.emit(results);
  return { quote, approval, charge, results };
}

const served = process.argv[2]!;
const handlerOf = (agent?: string) => (run: sdk.RunContext<Order>) => handle(run, agent);
const handlers = served.endsWith('*')
  ? Object.fromEntries([...AGENTS.parents, AGENTS.child].map((agent) => [agent, handlerOf(agent)]))
  : handlerOf();
void client.runs<Order>(served).serve(handlers, { concurrency: 4, onError });
