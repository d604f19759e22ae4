// Sends runs, and compares their results with the reports of the workers. The handler is in run-worker.ts.
import { setTimeout as delay } from 'node:timers/promises';
import type { Client, RunEvent } from '#client';
import type { SeededStream } from '#testkit';
import { until } from '../../tools/launcher/until';
import type { Order } from './orders';
import type { Report } from './run-worker';
import { RUNS, type Workers } from './workers';
import { difference, type Load } from './workloads';

/** More than the slots of a worker, so that one kill can't hold up all senders. */
const SENDERS = 5;
const RETENTION_SECONDS = 60;
/** Allows several lost leases of 15 s. */
const RUN_DEADLINE_MS = 120_000;
/** The cluster's clock advances by elapsed time, so it can differ a little from the wall clock. */
export const CLOCK_SLACK_MS = 20;

/** The place of one run. */
export interface Address {
  readonly namespace: string;
  readonly id: string;
  readonly agent?: string;
  /** Further checks of the finished run. Returns the problems. */
  readonly check?: (reports: readonly Report[]) => Promise<readonly (string | undefined)[]>;
}

/** The namespace or the tenants that get runs. */
export interface Destination {
  /** The name of its checks in the ledger. */
  readonly kind: string;
  /** Calls `send` with the address for a new run. */
  withAddress(label: string, random: SeededStream, send: (address: Address) => Promise<void>): Promise<void>;
  /** Returns the ids of the objects and streams of runs that have not expired yet. */
  leftovers(): Promise<readonly string[]>;
}

export function singleNamespace(client: Client): Destination {
  return {
    kind: 'runs',
    withAddress: (label, _, send) => send({ namespace: RUNS, id: label }),
    leftovers: () => storedIds(client, RUNS),
  };
}

/** Returns the ids of all streams of a namespace, and of its objects with a prefix. */
export async function storedIds(client: Client, namespace: string, prefix?: string): Promise<string[]> {
  const streams = await client.request('GET', `/v1/${encodeURIComponent(namespace)}/streams`);
  const objects = await client.list(namespace, prefix === undefined ? {} : { prefix }).all();
  return [...objects, ...(streams.json as { id: string }[])].map(({ id }) => id);
}

/** Sends runs until the end. Afterwards, all their objects and streams must expire. */
export async function sendRuns(load: Load, workers: Workers, destination: Destination): Promise<void> {
  const { ledger, end } = load;
  const { kind } = destination;
  let sent = 0;
  const sender = async (): Promise<void> => {
    while (!end.aborted) {
      const label = `order-${++sent}`;
      const random = load.random.fork(`${kind} ${label}`);
      await destination
        .withAddress(label, random, async (address) =>
          ledger.judge(kind, ...(await problemsOfRun(load, workers, { ...address, label }, random))),
        )
        .catch((error: unknown) => ledger.fault(`${kind}: ${label} has not finished: ${String(error)}`));
    }
  };
  ledger.count(kind, 0);
  await Promise.all([
    workers.killUntil(end, load.random.fork(`workers of ${kind}`)),
    ...Array.from({ length: SENDERS }, sender),
  ]);

  let left: readonly string[] = [];
  const isEmpty = async (): Promise<boolean> => {
    await delay(1_000);
    left = await destination.leftovers();
    return left.length === 0;
  };
  await until('the runs to expire', isEmpty, 1_500 * RETENTION_SECONDS).catch((error: unknown) =>
    ledger.fault(
      `${kind}: ${String(error)}; ${left.length} ids are left, such as ${left.slice(0, 5).join()}`,
    ),
  );
  for (const label of workers.reports.keys())
    ledger.fault(`${kind}: a handler of ${label} ran after its end`);
}

async function problemsOfRun(
  { packages: { sdk }, client, ledger }: Load,
  workers: Workers,
  { namespace, id, agent, check, label }: Address & { readonly label: string },
  random: SeededStream,
): Promise<readonly (string | undefined)[]> {
  const runs = client.runs<Order>(namespace, { retentionSeconds: RETENTION_SECONDS });
  const children = ['a', 'b'].slice(random.below(3));
  const [delaySeconds, sleepSeconds] = [random.pick([0, 1, 5]), random.between(0.5, 5)];
  const signal = AbortSignal.timeout(RUN_DEADLINE_MS);
  const sentMs = Date.now();
  const events: RunEvent[] = [];
  // A call that failed may have taken effect, so the sender repeats it instead of abandoning the run.
  while (events.at(-1)?.type !== 'end') {
    try {
      if (events.length === 0)
        await runs.send(id, { label, children, sleepSeconds }, { id, agent, delaySeconds });
      for await (const event of runs.events(id, { after: events.length, signal })) {
        if (event.type === 'waiting' && (await runs.get(id)).status === 'waiting')
          await runs.answer(id, 'approve', `approved ${String(event.data.data)}`);
        events.push(event);
      }
    } catch (error) {
      if (signal.aborted || !ledger.tolerate(`runs of ${namespace}`, error)) throw error;
    }
  }
  // The last reports may still be in a pipe.
  await delay(1_000);
  const reports = workers.reports.get(label) ?? [];
  workers.reports.delete(label);

  const problems: (string | undefined)[] = [];
  const receiptOf = (owner: string, name: string): string | undefined => {
    const own = reports.filter(
      (report) => report.label === owner && 'name' in report && report.name === name,
    );
    const calls = own.filter((report) => report.type === 'called').sort((a, b) => a.token - b.token);
    const problem = effectProblem(calls, own);
    if (problem) problems.push(`the effect ${name} of ${owner} ${problem}: ${JSON.stringify(own)}`);
    else if (calls.length > 1) ledger.count('repeated effects', calls.length - 1);
    return calls.at(-1)?.receipt;
  };
  const [quote, charge] = [receiptOf(label, 'quote'), receiptOf(label, 'charge')];
  const results = children.map((name) => receiptOf(`${label}/${name}`, 'work'));
  const output = { quote, approval: `approved ${quote}`, charge, results };
  const keys = new Set(reports.flatMap((report) => (report.type === 'called' ? report.key : [])));
  const firstMs = (type: Report['type']): number =>
    Math.min(...reports.filter((report) => report.type === type).map(({ atMs }) => atMs));
  const early = (timer: string, waitedMs: number, seconds: number): string | undefined =>
    waitedMs >= seconds * 1_000 - CLOCK_SLACK_MS
      ? undefined
      : `the ${timer} of ${label} took ${waitedMs} ms instead of ${seconds} s`;
  problems.push(
    difference(label, events.at(-1)?.data, { status: 'done', output, error: null }),
    difference(
      label,
      sdk.validOutput(events).map(({ data }) => data),
      [quote, charge, results],
    ),
    difference(label, { keys: keys.size }, { keys: 2 + children.length }),
    early('delay', firstMs('started') - sentMs, delaySeconds),
    early('sleep', firstMs('woken') - firstMs('sleeping'), sleepSeconds),
  );
  return [...problems, ...((await check?.(reports)) ?? [])];
}

/**
 * A function of `once` is called again only if a kill or a lost lease has cut it off before its result was stored, and then
 * with the same key. So only the call of the latest attempt may have a result, and the earlier ones end without a report.
 */
function effectProblem(
  calls: readonly (Report & { type: 'called' })[],
  reports: readonly Report[],
): string | undefined {
  const last = calls.at(-1);
  if (last === undefined) return 'never ran';
  if (calls.some(({ key }) => key !== last.key)) return 'got different keys';
  if (reports.some((report) => report.type === 'returned' && report.receipt !== last.receipt))
    return 'ran again after its result was stored';
  const wasCutOff = ({ token }: Report): boolean =>
    token < last.token && !reports.some((report) => report.type === 'threw' && report.token === token);
  return calls.slice(0, -1).every(wasCutOff) ? undefined : 'ran again without a kill or a lost lease';
}
