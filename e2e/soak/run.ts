// Goal: over a long time, a cluster loses no acknowledged write, repeats no work and leaks nothing. Method: a steady load
// with tenants and erasures on small disks, and with kills, floods and sick nodes. CONTRIBUTING.md describes the command.
import { setMaxListeners } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { SeededStream } from '#testkit';
import { Scratch } from '../../tools/launcher/scratch';
import { Cluster } from '../launcher/cluster';
import type { CountingWriters } from '../launcher/counting-writers';
import { place } from '../launcher/namespace-admin';
import { atMoment, backedUp, moment, outputOf, parseDump } from '../launcher/restores/backups';
import { COUNTERS, runCounters } from './counters';
import { eraseUsers, USER_TENANTS } from './erasures';
import { Faults } from './faults';
import { Figures } from './figures';
import { prepareScans } from './floods';
import { Ledger } from './ledger';
import { MarkerSearch } from './markers';
import { installPackages, type Packages } from './packages';
import { pool } from './pool';
import { Receipts } from './receipts';
import { sendRuns, singleNamespace } from './runs';
import { nodeEnvironment, readSettings, retentionSeconds } from './settings';
import { Snapshots } from './snapshots';
import { runTenants } from './tenant-load';
import { PATTERN, Tenants } from './tenants';
import { Volumes } from './volumes';
import { RUNS, Workers } from './workers';
import { runWorkloads } from './workloads';

const NODES = ['node-1', 'node-2', 'node-3'];
const SAMPLES_PER_MINUTE = 12;
/** Each third of the run needs a period for each kind of flood. */
const LEAST_PERIODS = 12;

const settings = readSettings();
const leastMinutes = Math.ceil((LEAST_PERIODS * settings.periodSeconds) / 60);
const scratch = new Scratch();
const interrupted = new Promise<never>((_, reject) => {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
    process.on(signal, () => reject(new Error(`stopped by ${signal}`)));
});
let startMs = performance.now();

function print(line: string): void {
  console.log(`${new Date(performance.now() - startMs).toISOString().slice(11, 19)} ${line}`);
}

function totals({ checked, failedCalls, refusedWrites, lateChecks }: Ledger): string {
  const counts = [...checked].map(([kind, count]) => `${count} ${kind}`).join(', ');
  return `checked ${counts}; ${failedCalls} failed calls, ${refusedWrites} writes refused with 507, ${lateChecks} late checks`;
}

/** Takes samples for the whole duration, and returns the lines of all minutes. */
async function measure(figures: Figures, ledger: Ledger): Promise<readonly string[]> {
  const lines: string[] = [];
  for (let sample = 1; sample <= settings.minutes * SAMPLES_PER_MINUTE; sample++) {
    await delay(Math.max(0, startMs + (sample * 60_000) / SAMPLES_PER_MINUTE - performance.now()));
    const line = await figures.sample();
    if (sample % SAMPLES_PER_MINUTE > 0) continue;
    lines.push(line);
    print(`${line}; ${totals(ledger)}`);
  }
  return lines;
}

/** Restores the backup into an empty folder, and checks the counters in it. */
async function checkBackup(
  cluster: Cluster,
  backups: string,
  writers: CountingWriters,
  ledger: Ledger,
): Promise<void> {
  const timeMs = await moment();
  await backedUp(
    cluster.nodes.map(({ url }) => url),
    [0, 1, 2, 3],
  );
  // Running nodes would delete old backups during the restore.
  for (const node of cluster.nodes) node.pause();
  const dataDir = ['--data-dir', await scratch.folder()];
  await outputOf(['restore', ...dataDir, ...atMoment(backups, timeMs)]);
  const objects = parseDump(await outputOf(['admin', 'dump', ...dataDir, '--ns', COUNTERS]));
  for (const wrong of writers.wrongIn(Object.fromEntries(objects.map(({ id, body }) => [id, body]))))
    ledger.fault(`backup: ${wrong}`);
}

async function soak(
  cluster: Cluster,
  packages: Packages,
  ledger: Ledger,
  backups: string,
  volumes: Volumes | undefined,
): Promise<void> {
  const { seed, minutes, floods } = settings;
  const random = new SeededStream(seed);
  const stop = new AbortController();
  // Each loop of the load waits on this signal.
  setMaxListeners(0, stop.signal);
  const faults = new Faults(cluster, settings, random);
  const guarded = <Result>(work: Promise<Result>): Promise<Result> =>
    Promise.race([work, faults.crash, interrupted]);
  cluster.atEnd(() => stop.abort());
  await guarded(Promise.all(cluster.nodes.map((node) => faults.start(node))));
  const endpoints = (process.env['AGENTSTATE_ENDPOINT'] = cluster.nodes.map(({ url }) => url).join());
  const client = new packages.sdk.Client({ token: null });
  // Only a namespace with settings reports its group, whose leader the sicknesses need.
  await guarded(place(faults.survivor, RUNS, {}));
  if (floods.includes('scans')) await guarded(prepareScans(client));

  const load = { packages, client, ledger, random, end: stop.signal, print };
  const tenants = await guarded(ledger.flooding(() => Tenants.create(load)));
  const search = new MarkerSearch(cluster.nodes);
  const receipts = new Receipts(load, cluster.nodes);
  const snapshots = new Snapshots(cluster.nodes, retentionSeconds(settings));
  const gauges = [...(volumes?.gauges ?? []), ...snapshots.gauges, tenants.gauge, receipts.gauge];
  const figures = new Figures(cluster.nodes, faults.survivor, backups, gauges);
  const workers = scratch.keep(new Workers(endpoints, RUNS, ledger));
  const poolWorkers = scratch.keep(new Workers(endpoints, PATTERN, ledger));
  startMs = performance.now();
  print(
    `seed ${seed}, ${minutes} minutes; figures are of node-1/node-2/node-3; ${faults.survivor.name} is never killed`,
  );
  const [lines, writers] = await guarded(
    Promise.all([
      measure(figures, ledger).finally(() => stop.abort()),
      runCounters(load),
      runWorkloads(load),
      sendRuns(load, workers, singleNamespace(client)),
      sendRuns(load, poolWorkers, pool(load, tenants)),
      runTenants(load, { tenants, receipts, search, historySeconds: retentionSeconds(settings) }),
      eraseUsers(load, receipts, search),
      snapshots.watch(load),
      volumes?.watch(load),
      faults.run(load),
    ]),
  );
  await Promise.all([workers.stop(), poolWorkers.stop()]);
  await guarded(tenants.checkAll(USER_TENANTS));
  console.log(`first minute: ${lines[0]}\nlast minute:  ${lines.at(-1)}\n${totals(ledger)}`);
  for (const [kind, count] of ledger.checked) if (count === 0) ledger.fault(`no check of ${kind} has passed`);
  figures.checkPeaks(ledger);
  if (minutes >= leastMinutes) figures.checkTrends(ledger);
  await guarded(checkBackup(cluster, backups, writers, ledger));
}

async function main(): Promise<{ readonly isPassed: boolean; readonly remark: string }> {
  let volumes: Volumes | undefined;
  try {
    if (settings.volumes) volumes = new Volumes(await scratch.folder(), NODES, settings.minutes);
    const packages = await Promise.race([installPackages(scratch), interrupted]);
    const backups = await scratch.folder();
    const environment = nodeEnvironment(settings, backups);
    const ledger = new Ledger(packages.sdk, settings.periodSeconds);
    const dataDir = (name: string): string | undefined => volumes?.folderOf(name);
    await Cluster.with({ nodes: NODES.length, environment, dataDir, isStartedByTest: true }, (cluster) =>
      soak(cluster, packages, ledger, backups, volumes),
    );
    const skipped =
      settings.minutes < leastMinutes
        ? `; the check for leaks was skipped: it needs ${leastMinutes} minutes`
        : '';
    return { isPassed: ledger.faults === 0, remark: `${ledger.faults} faults${skipped}` };
  } catch (error) {
    const { message } = error as Error;
    console.log(message);
    return { isPassed: false, remark: message.split('\n')[0]! };
  } finally {
    volumes?.unmount();
    await scratch.clear();
  }
}

void main().then(({ isPassed, remark }) => {
  console.log(`${isPassed ? 'PASSED' : 'FAILED'} with seed ${settings.seed}: ${remark}`);
  // After a failure, the clients would continue their retries.
  process.exit(isPassed ? 0 : 1);
});
