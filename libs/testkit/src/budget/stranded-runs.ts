import { RUN_IDS, UNFINISHED_STATUSES } from '#contracts';
import type { MeteredGroup, StoredObject } from './metered-group';

const isUnfinished = ({ body }: StoredObject): boolean =>
  UNFINISHED_STATUSES.some((one) => one === body['status']);

/** Describes the work on runs that is left although no command will continue it. */
export function strandedRuns(group: MeteredGroup, ns: string): readonly string[] {
  const named = (prefix: string): ReadonlyMap<string, StoredObject> =>
    new Map(group.objects(ns, prefix).map((one) => [one.id.slice(prefix.length), one]));
  const runs = named(RUN_IDS.run);
  const queues = named(RUN_IDS.queue);
  const unfinished = new Map([...runs].filter(([, run]) => isUnfinished(run)));
  const waitedFor = new Set(
    Array.from(unfinished.values(), ({ body }) => JSON.stringify([body['parent'], body['parent_name']])),
  );
  const faults: string[] = [];
  for (const [id, { body }] of runs) if (body['id'] !== id) faults.push(`the id ${id} returns another run`);
  for (const [id, { body }] of unfinished) {
    const queue = queues.get(body['thread'] as string);
    if (!(queue?.body['runs'] as string[] | undefined)?.includes(id)) faults.push(`${id} is in no queue`);
    const parent = body['parent'] as string | undefined;
    if (parent !== undefined && !unfinished.has(parent)) faults.push(`${id} has outlived its parent`);
    const lost = (body['children'] as string[] | undefined)?.find(
      (name) => !waitedFor.has(JSON.stringify([id, name])),
    );
    if (lost !== undefined) faults.push(`${id} waits for the lost child ${lost}`);
  }
  for (const [thread, { body }] of queues)
    if (!(body['runs'] as string[]).some((id) => runs.has(id)))
      faults.push(`the queue of ${thread} has no run`);
  const keys = new Set(Array.from(unfinished.values(), ({ body }) => body['key']));
  for (const { tags, body } of runs.values()) if (tags['kept']) keys.add(body['key']);
  // A direct write that finishes a run leaves its results to the next claim.
  for (const { body } of queues.values())
    for (const id of body['runs'] as string[]) keys.add(runs.get(id)?.body['key']);
  for (const id of named(RUN_IDS.result).keys())
    if (!keys.has(id.split('/')[0])) faults.push(`the result ${id} has outlived its run`);
  return faults;
}
