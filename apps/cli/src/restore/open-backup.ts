import path from 'node:path';
import type { BackupTarget, History } from '#backup';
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

/** Returns the histories of a cluster or with an id, or all of them, by their last upload, newest first. */
export async function historiesIn(
  { target, keys }: OpenedBackup,
  only: { readonly cluster?: string | undefined; readonly history?: string | undefined } = {},
): Promise<readonly History[]> {
  const { catalogOf, historiesInOrder } = await import('#backup');
  const selected = catalogOf(keys).filter(
    ({ clusterId, history }) =>
      clusterId === (only.cluster ?? clusterId) && history === (only.history ?? history),
  );
  return historiesInOrder(target, selected);
}

export const nameOf = ({ stored }: History): string =>
  `cluster ${stored.clusterId}, history ${stored.history}`;

export const lostCheckpointsText = ({ lostCheckpoints, stored }: History): string =>
  `checkpoints are missing or corrupt (${lostCheckpoints.join(', ') || `${stored.root}/checkpoints/`})`;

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
