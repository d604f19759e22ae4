import path from 'node:path';
import type { BackupTarget, RestorePoints } from '#backup';
import { parseDurationMs, parseSwitch, unquoted } from '#contracts';
import { CommandFailure } from '../terminal';

/** The backups in a target, before any object is read. */
export interface OpenedBackup {
  readonly target: BackupTarget;
  readonly keys: readonly string[];
}

/** Lists the objects at `s3://bucket/prefix` or in a folder. */
export async function openBackup(from: string, environment: NodeJS.ProcessEnv): Promise<OpenedBackup> {
  const { openTarget, parseLocation } = await import('#backup');
  const location = parseLocation(from.startsWith('s3:') ? from : path.resolve(from));
  if (location === undefined) {
    throw new CommandFailure(`${from} is not the location of a backup. Example: --from s3://bucket/prefix`);
  }
  const target = openTarget(location, {
    timeoutMs: setting(environment, 'BACKUP_TIMEOUT', (text) => parseDurationMs(text) || undefined, '60'),
    pathStyle: setting(environment, 'BACKUP_PATH_STYLE', parseSwitch, 'true'),
  });
  const keys = await target.list('').catch((error: Error) => {
    throw new CommandFailure(
      `${from} can't be read: ${error.message}. Check the location and, for S3, the credentials, AWS_REGION and AWS_ENDPOINT_URL.`,
    );
  });
  return { target, keys };
}

/** Yields the clusters in the order in which a restore of a moment prefers them. */
export async function* clustersIn(
  { target, keys }: OpenedBackup,
  atMs = Infinity,
): AsyncGenerator<{ readonly clusterId: string; readonly points: RestorePoints }> {
  const { RestorePoints, clustersInOrder } = await import('#backup');
  for (const cluster of await clustersInOrder(target, keys, atMs))
    yield { clusterId: cluster.clusterId, points: await RestorePoints.read(target, cluster) };
}

export const timeText = (ms: number): string => new Date(ms).toISOString();

function setting<Value>(
  environment: NodeJS.ProcessEnv,
  name: string,
  parse: (text: string) => Value | undefined,
  example: string,
): Value | undefined {
  const text = unquoted(environment[name] ?? '');
  const value = text === '' ? undefined : parse(text);
  if (text === '' || value !== undefined) return value;
  throw new CommandFailure(`${name}=${JSON.stringify(text)} is invalid. Example: ${name}=${example}`);
}
