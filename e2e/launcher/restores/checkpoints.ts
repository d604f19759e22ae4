import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import path from 'node:path';
import { Client } from '../../../sdks/typescript/client/src';
import { until } from '../../../tools/launcher/until';
import { listSnapshots, type TakenSnapshot } from './snapshots';

export const clientOf = (url: string): Client =>
  new Client({ endpoints: [url], token: null, retry: { maxRetries: 30 } });

/** Returns 10 kB that a value file stores without compression. */
export const largeText = (): string => randomBytes(7_500).toString('base64');

/** Stores so much that the state becomes a checkpoint. Returns the bodies by id. */
export async function fill(url: string, ns: string, megabytes = 6): Promise<Record<string, string>> {
  const bodies: Record<string, string> = {};
  const namespace = clientOf(url).namespace(ns);
  for (let batch = 0; batch < 2 * megabytes; batch++) {
    const puts = Array.from({ length: 50 }, (_, at) => ({
      op: 'put' as const,
      id: `${batch}-${at}`,
      body: largeText(),
    }));
    await namespace.batch(puts);
    for (const { id, body } of puts) bodies[id] = body;
  }
  return bodies;
}

/** Returns the snapshot once the node has the digests of all its parts. */
export function verified(url: string, id: string): Promise<TakenSnapshot> {
  return until('the digests', async () =>
    (await listSnapshots(url)).find(
      ({ snapshot_id, groups }) => snapshot_id === id && groups.every(({ digest }) => digest !== ''),
    ),
  );
}

/** Returns the files under a folder whose paths match. */
export function filesIn(folder: string, pattern: RegExp): readonly string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .map((name) => path.join(folder, name))
    .filter((file) => pattern.test(file));
}
