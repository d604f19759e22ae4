// Deletes old checkpoints of a thread, while other clients may use it.
import type { BatchOperation, StoredObject } from '@agentstate/client';
import { BUNDLE, type BundleBody } from './bundles.js';
import { type CheckpointBody, partIds } from './checkpoints.js';
import { UPLOAD } from './expiry.js';
import { checkFormat, CHECKPOINT } from './heads.js';
import { checkpointObjectId, checkpointPrefix, type Scope, threadPrefix, valuesPrefix } from './ids.js';
import { ignoreChanged } from './responses.js';
import { BATCH_OPERATIONS, streamOf, type ThreadObjects } from './thread-objects.js';

const FIELDS = ['format', 'thread_id', 'checkpoint_ns', 'checkpoint_id', 'parent', 'values', 'stream', 'ids'];

/** Returns the ids of the ancestors that the delta channels of a checkpoint need. */
export type NeededBy = (scope: Scope, checkpointId: string) => Promise<string[]>;

/** The objects of one graph or subgraph, in the order of their ids. */
interface Listing {
  readonly scope: Scope;
  readonly objects: readonly StoredObject[];
  readonly checkpoints: readonly StoredObject<CheckpointBody>[];
}

export class Pruning {
  constructor(
    private readonly objects: ThreadObjects,
    private readonly neededBy: NeededBy,
  ) {}

  /** Keeps the newest checkpoint of each graph and subgraph. */
  async prune(threadId: string): Promise<void> {
    for (const listing of await this.list(`${threadPrefix(threadId)}c/`)) {
      await this.deleteOld(listing, 1);
      await this.deleteUnusedValues(listing);
    }
  }

  /** Deletes all but the newest checkpoints of a scope and their needed ancestors, and the subgraphs that they ran. */
  async keepLast(scope: Scope, count: number): Promise<void> {
    const isRoot = !scope.checkpoint_ns;
    const all = await this.list(isRoot ? `${threadPrefix(scope.thread_id)}c/` : checkpointPrefix(scope));
    const own = all.find((listing) => listing.scope.checkpoint_ns === scope.checkpoint_ns);
    if (!own || own.checkpoints.length <= count) return;
    if (await this.deleteOld(own, count)) await this.deleteUnusedValues(own);
    const oldest = own.checkpoints.at(-count)!.body.checkpoint_id;
    for (const subgraph of isRoot ? all : []) {
      // The name of a subgraph that keeps its state between runs has no task id.
      const isOfOneTask = subgraph.scope.checkpoint_ns.includes(':');
      if (!isOfOneTask || subgraph.checkpoints.at(-1)!.body.checkpoint_id >= oldest) continue;
      await this.delete(subgraph.scope, subgraph.objects);
      await this.deleteUnusedValues(subgraph);
    }
  }

  private async list(prefix: string): Promise<Listing[]> {
    const groups = new Map<string, StoredObject[]>();
    for (const one of await this.objects.query({ prefix, fields: FIELDS })) {
      if (one.type === CHECKPOINT) checkFormat(one);
      const key = one.id.slice(0, one.id.lastIndexOf('/'));
      if (!groups.get(key)?.push(one)) groups.set(key, [one]);
    }
    return [...groups.values()].flatMap((objects) => {
      const checkpoints = objects.filter(({ type }) => type === CHECKPOINT) as StoredObject<CheckpointBody>[];
      return checkpoints[0] ? [{ scope: checkpoints[0].body, objects, checkpoints }] : [];
    });
  }

  /** Returns whether a deleted checkpoint has a part that the others don't use. */
  private async deleteOld({ scope, objects, checkpoints }: Listing, count: number): Promise<boolean> {
    const newest = checkpoints.slice(-count).map(({ body }) => body);
    const ids = new Set(newest.map((body) => body.checkpoint_id));
    const starts = newest.filter(({ parent }) => parent && !ids.has(parent));
    for (const { checkpoint_id } of starts)
      for (const id of await this.neededBy(scope, checkpoint_id)) ids.add(id);
    const kept = new Set([...ids].map((id) => checkpointObjectId(scope, id)));
    const oldest = checkpoints.at(-count)!.id;
    const old = objects.filter(({ id }) => id < oldest && !kept.has(id.slice(0, id.indexOf('!') + 1)));
    await this.delete(scope, old);
    const partsOf = ({ body }: StoredObject<CheckpointBody>): string[] => partIds(scope, body.values);
    const used = new Set(checkpoints.filter(({ id }) => kept.has(id)).flatMap(partsOf));
    return checkpoints.flatMap(partsOf).some((id) => !used.has(id));
  }

  /** A concurrent put shares only values of its parent, and commits only if that parent still exists. */
  private async deleteUnusedValues({ scope, objects, checkpoints }: Listing): Promise<void> {
    // Later values can belong to a large put whose checkpoint is not stored yet.
    const newest = checkpoints.reduce((seq, one) => Math.max(seq, one.commit_seq), 0);
    const values = await this.objects.query({ prefix: valuesPrefix(scope), fields: ['stream'] });
    // The upload of such a marker may own some of the old values. Without the marker, it starts again.
    const uploads = values.filter((one) => one.type === UPLOAD && one.created_seq <= newest);
    await this.delete(scope, uploads);
    const query = { prefix: checkpointPrefix(scope), type: CHECKPOINT, fields: ['values'] };
    const remaining = await this.objects.query(query);
    const used = new Set(remaining.flatMap(({ body }) => partIds(scope, (body as CheckpointBody).values)));
    const unused = values.filter(
      (one) => one.type !== UPLOAD && one.commit_seq <= newest && !used.has(one.id),
    );
    const ids = new Set(unused.map(({ id }) => id));
    const bundles = objects.filter(
      ({ type, body }) => type === BUNDLE && (body as BundleBody).ids.some((id) => ids.has(id)),
    );
    await this.delete(scope, [...bundles, ...unused]);
  }

  private async delete(scope: Scope, unused: readonly StoredObject[]): Promise<void> {
    for (let start = 0; start < unused.length; start += BATCH_OPERATIONS)
      await this.deleteBatch(scope, unused.slice(start, start + BATCH_OPERATIONS));
  }

  /** Deletes objects and their streams, except those that another client has changed. */
  private async deleteBatch(scope: Scope, batch: readonly StoredObject[]): Promise<void> {
    const deletes = batch.map(({ id, type, commit_seq }): BatchOperation => ({
      op: 'delete',
      id,
      ...(type !== UPLOAD && { if_match: commit_seq }),
    }));
    const half = Math.floor(batch.length / 2);
    if ((await this.objects.write(scope.thread_id, deletes).catch(ignoreChanged)) !== undefined) {
      for (const object of batch) {
        const stream = streamOf(object);
        if (stream) await this.objects.deleteStream(scope.thread_id, stream, object.id);
      }
    } else if (half > 0) {
      await this.deleteBatch(scope, batch.slice(0, half));
      await this.deleteBatch(scope, batch.slice(half));
    }
  }
}
