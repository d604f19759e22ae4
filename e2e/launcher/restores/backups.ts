import { until } from '../../../tools/launcher/until';
import { agentstate, type RunOptions } from '../agentstate';
import { request } from '../repeated-request';

/** An object as `admin dump` prints it. */
export interface DumpedObject {
  readonly ns: string;
  readonly id: string;
  readonly body: unknown;
  readonly commit_seq: number;
}

export interface RestorableRange {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Returns the times up to which groups are backed up, as the node with this address reports them. */
export async function verifiedTimes(url: string): Promise<ReadonlyMap<number, number>> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  const lines = metrics.matchAll(/^backup_verified_timestamp_seconds\{group="(\d+)"\} (\S+)$/gm);
  return new Map(
    [...lines].map(([, group, seconds]) => [Number(group), Math.round(Number(seconds) * 1_000)]),
  );
}

/** Resolves once everything that was acknowledged before this call is in the backup. */
export async function backedUp(urls: readonly string[], groups: readonly number[] = [0, 1]): Promise<void> {
  const nowMs = Date.now();
  await until(`a backup of the groups ${groups.join()}`, async () => {
    const all = await Promise.all(urls.map(verifiedTimes));
    return groups.every((group) => all.some((times) => (times.get(group) ?? 0) > nowMs));
  });
}

/** Returns a time after everything that was acknowledged, and before everything that follows. */
export async function moment(): Promise<number> {
  const timeMs = Date.now();
  await until('the next millisecond', () => Date.now() > timeMs);
  return timeMs;
}

/** Runs a command, and throws unless it succeeds. */
export async function outputOf(args: readonly string[], options?: RunOptions): Promise<string> {
  const { code, out, err } = await agentstate(args, options);
  if (code !== 0) throw new Error(`agentstate ${args.join(' ')} exited with code ${code}: ${err}`);
  return out;
}

export async function restorableRanges(
  from: string,
  options?: RunOptions,
): Promise<readonly RestorableRange[]> {
  const text = await outputOf(['backup', 'list', '--from', from, '--json'], options);
  const { ranges } = JSON.parse(text) as { ranges: { from: string; until: string }[] };
  return ranges.map((range) => ({ fromMs: Date.parse(range.from), untilMs: Date.parse(range.until) }));
}

export const parseDump = (text: string): readonly DumpedObject[] =>
  text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as DumpedObject);

/** Restores the folder of a stopped node, or a new one, and returns its objects. */
export async function restored(
  dataDir: string,
  ...options: readonly string[]
): Promise<readonly DumpedObject[]> {
  await outputOf(['restore', '--data-dir', dataDir, ...options]);
  return parseDump(await outputOf(['admin', 'dump', '--data-dir', dataDir]));
}

export const atMoment = (from: string, timeMs: number): readonly string[] => [
  ...['--from', from],
  ...['--at', new Date(timeMs).toISOString()],
];

/** Erases the objects whose ids have a prefix, and resolves with the receipt. */
export async function erase(url: string, ns: string, prefix: string): Promise<object> {
  const { id } = await request<{ id: string }>(url, 'POST', `v1/${ns}/erase`, { prefix });
  return until(
    `the receipt of erasure ${id} in ${ns}`,
    async () => (await request<{ receipt?: object }>(url, 'GET', `v1/${ns}/erasures/${id}`)).receipt,
  );
}
