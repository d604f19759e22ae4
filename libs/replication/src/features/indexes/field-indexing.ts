import { type BuildCommand, type IndexesCommand, META_GROUP } from '#contracts';
import {
  type FieldIndex,
  isSamePath,
  type NamespaceRow,
  parseSingularPath,
  readFieldIndexes,
  readNamespace,
} from '#state-machine';
import type { Directory } from '../../cluster/directory';
import type { Proposals } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import { Backlog } from '../reviews/backlog';
import type { Reviewer } from '../reviews/group-review';

/** Maximum size of the objects that one command processes. */
const BYTES_PER_STEP = 262_144;

/** Maximum number of namespaces that take a step at the same time. */
export const ROUND_NAMESPACES = 64;

const NO_PATHS: readonly string[] = [];

export type IndexStep = IndexesCommand | BuildCommand;

/** The parts of a replica that are used here. */
export type IndexedReplica = Pick<Replica, 'group' | 'isReadyLeader' | 'ownership' | 'store'> & {
  readonly proposals: Pick<Proposals, 'accepts'>;
};

export interface FieldIndexingOptions {
  readonly directory: Directory;
  /** Maximum number of objects that one command processes, so that applying it never blocks for long. */
  readonly rowsPerStep: number;
  /** Resolves once the directory contains everything that was written before the call. */
  readonly refreshed: () => Promise<void>;
}

/**
 * Creates and removes the indexes of a group's namespaces according to their settings. The settings are documents of
 * the meta group; the indexes and the progress of their builds are in the group's own state. A leader compares the two
 * and proposes the next step, so after a crash or a change of leader the work continues.
 */
export class FieldIndexing implements Reviewer {
  private readonly backlog = new Backlog();

  constructor(
    private readonly replica: IndexedReplica,
    private readonly options: FieldIndexingOptions,
  ) {}

  review(ns: string, row: NamespaceRow | undefined): void {
    if (this.stepOf(ns, row) === undefined) return;
    if (row === undefined) this.backlog.names.add(ns);
    else this.backlog.add(ns);
  }

  /**
   * Returns the commands that a leader should propose next, at most one for each namespace. The `waiting` namespaces are
   * left out. Rejects if the settings can't be read.
   */
  async due(waiting?: ReadonlySet<string>): Promise<readonly IndexStep[]> {
    if (!this.replica.isReadyLeader) return [];
    const round = this.nextRound(waiting);
    if (round.every(({ kind }) => kind === 'build')) return round;
    // Don't undo settings that this node has not read yet: an index takes long to build again.
    await this.options.refreshed();
    return round.flatMap(({ ns }) => this.stepOf(ns, readNamespace(this.replica.store, ns)) ?? []);
  }

  /** Small namespaces share a round, which has about the work of one full step. All take turns. */
  private nextRound(waiting?: ReadonlySet<string>): readonly IndexStep[] {
    const { store, proposals } = this.replica;
    const { names } = this.backlog;
    this.backlog.refill(store);
    const round: IndexStep[] = [];
    let work = 0;
    for (const ns of names) {
      if (waiting?.has(ns)) continue;
      const row = readNamespace(store, ns);
      const step = this.stepOf(ns, row);
      if (step === undefined) names.delete(ns);
      if (step === undefined || !proposals.accepts(ns)) continue;
      round.push(step);
      if (step.kind === 'build' && row)
        work += Math.max(row.objects / step.limit, row.bytes / step.limitBytes);
      if (work >= 1 || round.length === ROUND_NAMESPACES) break;
    }
    for (const { ns } of round) {
      names.delete(ns);
      names.add(ns);
    }
    return round;
  }

  private stepOf(ns: string, row: NamespaceRow | undefined): IndexStep | undefined {
    const { directory, rowsPerStep } = this.options;
    if (!this.mayChange(ns) || row?.removalId !== undefined) return undefined;
    const known = row === undefined ? [] : readFieldIndexes(this.replica.store, row.number);
    // An index creates its namespace. That of a pattern must not bring back a deleted one, or keep its rows.
    const wasWritten = row !== undefined && (row.commitSeq > 0 || row.objects > 0);
    const exists = wasWritten || directory.namespaces.get(ns)?.dropped === false;
    const paths = exists ? (directory.settingsOf(ns)?.indexes ?? NO_PATHS) : NO_PATHS;
    if (!isAsSet(known, paths)) return { kind: 'indexes', ns, paths };
    if (known.every(({ state }) => state === 'ready')) return undefined;
    return { kind: 'build', ns, limit: rowsPerStep, limitBytes: BYTES_PER_STEP };
  }

  /** Whether the replica's group serves the namespace and will continue to. */
  private mayChange(ns: string): boolean {
    const { group, ownership } = this.replica;
    const document = this.options.directory.namespaces.get(ns);
    const isSettled = document === undefined || (document.group === group && document.movingTo === undefined);
    return isSettled && group !== META_GROUP && ownership.stateOf(ns) === 'owned';
  }
}

function isAsSet(known: readonly FieldIndex[], paths: readonly string[]): boolean {
  const kept = known.filter(({ state }) => state !== 'dropping');
  const wanted = paths.map((text) => {
    const parsed = parseSingularPath(text);
    // Settings were checked when they were written, but possibly by a newer release that supports more paths.
    return parsed.kind === 'path' ? parsed.path : undefined;
  });
  return (
    kept.every(({ path }) => wanted.some((one) => one !== undefined && isSamePath(one, path))) &&
    wanted.every((one) => one === undefined || kept.some(({ path }) => isSamePath(one, path)))
  );
}
