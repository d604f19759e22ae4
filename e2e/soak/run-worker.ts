// A worker process. It prints what its handler does, so that the checks don't depend on the cluster's own records.
import { randomUUID } from 'node:crypto';
import { writeSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import * as sdk from '#client';
import { isOutage } from './ledger';

const EFFECT_MS = 100;

export interface Order {
  /** The id of the run that was sent; a child adds a slash and its name. */
  readonly label: string;
  /** The names of its children. A child has no list. */
  readonly children?: readonly string[];
  readonly sleepSeconds?: number;
}

type Step =
  | { readonly type: 'started' | 'sleeping' | 'woken' }
  /** The function of `once` was called, and will return this receipt. */
  | { readonly type: 'called'; readonly name: string; readonly key: string; readonly receipt: string }
  /** `once` has returned a new or a stored result. */
  | { readonly type: 'returned'; readonly name: string; readonly receipt: string }
  /** `once` has thrown although the worker had its lease. */
  | { readonly type: 'threw'; readonly name: string };

/** `token` is the fencing token of the attempt. */
export type Report = Step & { readonly label: string; readonly token: number; readonly atMs: number };
export type WorkerLine =
  Report | { readonly type: 'error'; readonly text: string; readonly isOutage: boolean };

/** Synchronous, so that a kill loses no line. */
const print = (line: WorkerLine): void => void writeSync(1, `${JSON.stringify(line)}\n`);

async function handle(run: sdk.RunContext<Order>): Promise<unknown> {
  const { label, children, sleepSeconds = 0 } = run.input;
  const report = (step: Step): void => print({ ...step, label, token: run.lease.token, atMs: Date.now() });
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
  const results = await Promise.all(children.map((name) => run.call(name, { label: `${label}/${name}` })));
  await run.emit(results);
  return { quote, approval, charge, results };
}

void new sdk.Client({ token: null }).runs<Order>(process.argv[2]!).serve(handle, {
  concurrency: 4,
  onError: (error) => print({ type: 'error', text: String(error), isOutage: isOutage(sdk, error) }),
});
