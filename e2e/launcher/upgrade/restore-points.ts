import path from 'node:path';
import type { Scratch } from '../../../tools/launcher/scratch';
import { AGENTSTATE } from '../../../tools/launcher/server-process';
import type { ClusterNode } from '../cluster-node';
import { atMoment, backedUp, type DumpedObject, moment, outputOf, restored } from '../restores/backups';
import { takeSnapshot } from '../restores/snapshots';
import type { Documents } from './documents';
import type { Journal } from './journal';
import type { PinnedNamespace } from './pinned-namespace';
import type { Tenant } from './tenant';

/** The default for three nodes. */
export const RAFT_GROUPS = 3;
/** Every node has these groups, which include group 0. */
const SHARED_GROUPS = Array.from({ length: RAFT_GROUPS + 1 }, (_, group) => group);

interface Data {
  readonly documents: Documents;
  readonly journal: Journal;
  readonly pinned: PinnedNamespace;
  readonly tenants: readonly Tenant[];
}

/** The state of a node at some moment between two times. */
interface Point {
  readonly node: ClusterNode;
  readonly fromMs: number;
  readonly untilMs: number;
  readonly pinnedBodies: Readonly<Record<string, string>>;
  readonly askingRuns: readonly string[];
}

interface Snapshot extends Point {
  readonly id: string;
  readonly file: string;
}

/** Takes snapshots and notes moments of the backups. Restores them with this release, and checks their content. */
export class RestorePoints {
  constructor(
    private readonly scratch: Scratch,
    private readonly data: Data,
  ) {}

  /** Takes a snapshot through a node, and exports that node's copy with a program. */
  async exportedSnapshot(node: ClusterNode, program = AGENTSTATE): Promise<Snapshot> {
    const fromMs = await moment();
    const { snapshot_id: id } = await takeSnapshot(node.url);
    const point = this.point(node, fromMs, Date.now());
    const file = path.join(await this.scratch.folder(), 'exported.snapshot');
    await outputOf(['snapshot', 'export', '--data-dir', node.dataDir, '--snapshot-id', id, '--to', file], {
      program,
    });
    return { id, file, ...point };
  }

  /** Returns the present moment, once it is in the backup of a node's region. */
  async backedUpMoment(node: ClusterNode): Promise<Point> {
    const { pinned } = this.data;
    const timeMs = await moment();
    await backedUp([node.url], node === pinned.home ? [...SHARED_GROUPS, pinned.group] : SHARED_GROUPS);
    return this.point(node, timeMs, timeMs);
  }

  async expectFromExport(snapshot: Snapshot): Promise<void> {
    const dataDir = await this.scratch.folder();
    await outputOf(['snapshot', 'import', '--data-dir', dataDir, '--from', snapshot.file]);
    this.expectContent(await restored(dataDir, '--snapshot-id', snapshot.id, '--node-id', 'new'), snapshot);
  }

  /** Restores the stopped node that has the snapshot. An erasure has changed the documents in it. */
  async expectFromNode(snapshot: Snapshot, documentBodies: object): Promise<void> {
    const objects = await restored(snapshot.node.dataDir, '--snapshot-id', snapshot.id);
    this.expectContent(objects, snapshot, documentBodies);
  }

  /** Skips the later erasure of documents, so that all data of the moment is compared. */
  async expectFromBackup(target: string, point: Point): Promise<void> {
    const options = [...atMoment(target, point.fromMs), '--keep-erased', this.data.documents.ns];
    this.expectContent(await restored(await this.scratch.folder(), ...options), point);
  }

  private point(node: ClusterNode, fromMs: number, untilMs: number): Point {
    const { pinned, tenants } = this.data;
    const pinnedBodies = node === pinned.home ? { ...pinned.bodies } : {};
    return {
      node,
      fromMs,
      untilMs,
      pinnedBodies,
      askingRuns: tenants.flatMap(({ asking }) => asking).sort(),
    };
  }

  private expectContent(
    objects: readonly DumpedObject[],
    point: Point,
    documentBodies: object = this.data.documents.bodies,
  ): void {
    const { documents, journal, pinned } = this.data;
    const bodiesIn = (wanted: string): Record<string, unknown> =>
      Object.fromEntries(objects.filter(({ ns }) => ns === wanted).map(({ id, body }) => [id, body]));
    const runs = objects
      .filter(({ id }) => id.startsWith('runs/run/'))
      .map(({ body }) => body as { readonly id: string; readonly status: string });
    const waiting = runs.filter(({ status }) => status === 'waiting').map(({ id }) => id);
    expect(bodiesIn(documents.ns)).toEqual(documentBodies);
    expect(bodiesIn(pinned.ns)).toEqual(point.pinnedBodies);
    expect(journal.writers.wrongIn(bodiesIn(journal.ns), point.fromMs, point.untilMs)).toEqual([]);
    expect(waiting.sort()).toEqual(point.askingRuns);
  }
}
