// Sends runs, and compares their results with the reports of the workers. The handler is in run-worker.ts.
import { setTimeout as delay } from 'node:timers/promises';
import type { RunEvent, Runs } from '#client';
import type { SeededStream } from '#testkit';
import { until } from '../../tools/launcher/until';
import type { Order, Report } from './run-worker';
import { RUNS, type Workers } from './workers';
import { difference, type Load } from './workloads';

/** More than the slots of a worker, so that one kill can't hold up all senders. */
const SENDERS = 5;
const RETENTION_SECONDS = 60;
/** Allows several lost leases of 15 s. */
const RUN_DEADLINE_MS = 120_000;
/** The cluster's clock advances by elapsed time, so it can differ a little from the wall clock. */
const CLOCK_SLACK_MS = 20;

/** Sends runs until the end. Afterwards, all their objects and streams must expire. */
export async function sendRuns(load: Load, workers: Workers): Promise<void> {
  const { client, ledger, random, end } = load;
  const runs = client.runs<Order>(RUNS, { retentionSeconds: RETENTION_SECONDS });
  let sent = 0;
  const sender = async (): Promise<void> => {
    while (!end.aborted) {
      const id = `order-${++sent}`;
      await checkRun(load, runs, workers, id, random.fork(id)).catch((error: unknown) =>
        ledger.fault(`runs: ${id} has not finished: ${String(error)}`),
      );
    }
  };
  ledger.count('runs', 0);
  await Promise.all([
    workers.killUntil(end, random.fork('workers')),
    ...Array.from({ length: SENDERS }, sender),
  ]);

  let left: string[] = [];
  const isEmpty = async (): Promise<boolean> => {
    await delay(1_000);
    const streams = await client.request('GET', `/v1/${RUNS}/streams`);
    left = [...(await client.list(RUNS).all()), ...(streams.json as { id: string }[])].map(({ id }) => id);
    return left.length === 0;
  };
  await until('the runs to expire', isEmpty, 1_500 * RETENTION_SECONDS).catch((error: unknown) =>
    ledger.fault(`runs: ${String(error)}; ${left.length} ids are left, such as ${left.slice(0, 5).join()}`),
  );
  for (const id of workers.reports.keys()) ledger.fault(`runs: a handler of ${id} ran after its end`);
}

async function checkRun(
  { packages: { sdk }, ledger }: Load,
  runs: Runs<Order>,
  workers: Workers,
  id: string,
  random: SeededStream,
): Promise<void> {
  const children = ['a', 'b'].slice(random.below(3));
  const [delaySeconds, sleepSeconds] = [random.pick([0, 1, 5]), random.between(0.5, 5)];
  const signal = AbortSignal.timeout(RUN_DEADLINE_MS);
  const sentMs = Date.now();
  const events: RunEvent[] = [];
  // A call that failed may have taken effect, so the sender repeats it instead of abandoning the run.
  while (events.at(-1)?.type !== 'end') {
    try {
      if (events.length === 0)
        await runs.send(id, { label: id, children, sleepSeconds }, { id, delaySeconds });
      for await (const event of runs.events(id, { after: events.length, signal })) {
        if (event.type === 'waiting' && (await runs.get(id)).status === 'waiting')
          await runs.answer(id, 'approve', `approved ${String(event.data.data)}`);
        events.push(event);
      }
    } catch (error) {
      if (signal.aborted || !ledger.tolerate('runs', error)) throw error;
    }
  }
  // The last reports may still be in a pipe.
  await delay(1_000);
  const reports = workers.reports.get(id) ?? [];
  workers.reports.delete(id);

  const problems: (string | undefined)[] = [];
  const receiptOf = (label: string, name: string): string | undefined => {
    const own = reports.filter(
      (report) => report.label === label && 'name' in report && report.name === name,
    );
    const calls = own.filter((report) => report.type === 'called').sort((a, b) => a.token - b.token);
    const problem = effectProblem(calls, own);
    if (problem) problems.push(`the effect ${name} of ${label} ${problem}: ${JSON.stringify(own)}`);
    else if (calls.length > 1) ledger.count('repeated effects', calls.length - 1);
    return calls.at(-1)?.receipt;
  };
  const [quote, charge] = [receiptOf(id, 'quote'), receiptOf(id, 'charge')];
  const results = children.map((name) => receiptOf(`${id}/${name}`, 'work'));
  const output = { quote, approval: `approved ${quote}`, charge, results };
  const keys = new Set(reports.flatMap((report) => (report.type === 'called' ? report.key : [])));
  const firstMs = (type: Report['type']): number =>
    Math.min(...reports.filter((report) => report.type === type).map(({ atMs }) => atMs));
  const early = (timer: string, waitedMs: number, seconds: number): string | undefined =>
    waitedMs >= seconds * 1_000 - CLOCK_SLACK_MS
      ? undefined
      : `the ${timer} of ${id} took ${waitedMs} ms instead of ${seconds} s`;
  problems.push(
    difference(id, events.at(-1)?.data, { status: 'done', output, error: null }),
    difference(
      id,
      sdk.validOutput(events).map(({ data }) => data),
      [quote, charge, results],
    ),
    difference(id, { keys: keys.size }, { keys: 2 + children.length }),
    early('delay', firstMs('started') - sentMs, delaySeconds),
    early('sleep', firstMs('woken') - firstMs('sleeping'), sleepSeconds),
  );
  const problem = problems.find(Boolean);
  if (problem === undefined) ledger.count('runs');
  else ledger.fault(`runs: ${problem}`);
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
