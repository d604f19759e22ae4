import { META_GROUP, type Term } from '#contracts';
import { hasErasures, readNamespace, scanOwnerships } from '#state-machine';
import type { Versioned } from '../../cluster/directory';
import type { NamespaceDocument } from '../../cluster/documents';
import { earlierGroups } from '../../cluster/earlier-groups';
import type { NodeContext } from '../../cluster/node-context';
import { isPattern, prefixOf } from '../../group/prefix-map';
import type { Replica } from '../../group/replica';
import { REMOVALS_LEVEL } from '../../protocol/levels';

const NAMES_PER_STEP = 100;
const TIMEOUT_MS = 10_000;

/**
 * Deletes the documents and ownership rows that only repeat the defaults of a name. The order keeps the name in one group:
 *
 * 1. the leader of its home deletes the row there, while the document still shows the name to a change of homes;
 * 2. that leader deletes the document;
 * 3. the leaders of other groups delete their rows.
 *
 * A new leader checks all names once. Afterwards it only checks those that have changed, or whose pattern has.
 */
export class UnusedRoutes {
  private unchecked = new WeakMap<Replica, { readonly term: Term; readonly names: Set<string> }>();

  constructor(private readonly context: Pick<NodeContext, 'directory' | 'driver' | 'writer' | 'clock'>) {}

  /** The document of a name or a pattern, or its row in this group, has changed. */
  noteChange(replica: Replica, name: string): void {
    if (replica.isLeader) this.unchecked.get(replica)?.names.add(name);
  }

  checkAllAgain(): void {
    this.unchecked = new WeakMap();
  }

  async advance(replica: Replica): Promise<void> {
    const { directory } = this.context;
    if (replica.group === META_GROUP || !this.leads(replica) || directory.commandLevel < REMOVALS_LEVEL)
      return;
    const names = this.namesOf(replica);
    for (const ns of names)
      if (!this.hasUnusedRow(replica, ns) && !this.unusedDocument(replica, ns)) names.delete(ns);
    const due = [...names].filter((ns) => !this.mustWait(replica, ns));
    for (let from = 0; from < due.length; from += NAMES_PER_STEP)
      await this.forget(replica, due.slice(from, from + NAMES_PER_STEP));
  }

  private namesOf(replica: Replica): Set<string> {
    const known = this.unchecked.get(replica);
    const names = known?.term === replica.term ? known.names : new Set(['*']);
    this.unchecked.set(replica, { term: replica.term, names });
    for (const pattern of [...names].filter(isPattern)) {
      names.delete(pattern);
      for (const { ns } of this.context.directory.documentsUnder(prefixOf(pattern))) names.add(ns);
      for (const [ns] of scanOwnerships(replica.store, prefixOf(pattern))) if (!isPattern(ns)) names.add(ns);
    }
    return names;
  }

  private async forget(replica: Replica, names: readonly string[]): Promise<void> {
    const { directory, writer, clock } = this.context;
    // Read before the directory: a row that a new move writes afterwards has another generation.
    const rows = names.map((ns) => ({ ns, generation: replica.ownership.get(ns)?.generation }));
    await writer.refreshed();
    if (!this.leads(replica)) return;
    const deadlineMs = clock.monotonicMs() + TIMEOUT_MS;
    await Promise.all(
      rows.map(async ({ ns, generation }) => {
        if (generation === undefined || !this.hasUnusedRow(replica, ns) || this.mustWait(replica, ns)) return;
        await replica.proposals.submit({ command: { kind: 'forget', ns, generation }, deadlineMs });
      }),
    );
    // A deposed leader may lack a newer row.
    await replica.readLinearizable(() => undefined, deadlineMs);
    const documents = names
      .filter((ns) => replica.ownership.get(ns) === undefined && !directory.patterns.isChangingHomes(ns))
      .flatMap((ns) => this.unusedDocument(replica, ns) ?? []);
    if (documents.length > 0) await writer.deleteNamespaces(documents, directory.removals);
  }

  /** A document with earlier groups stays, because pins and erasures must find their files. */
  private unusedDocument(
    { group, ownership }: Replica,
    ns: string,
  ): Versioned<NamespaceDocument> | undefined {
    const { directory } = this.context;
    const document = directory.namespaces.get(ns);
    if (!document?.dropped || document.group !== group || document.movingTo !== undefined) return undefined;
    const hasLeftovers =
      document.erasing.length + document.purging.length + earlierGroups(document, directory).length > 0;
    const isAtHome = directory.homeOf(ns) === group && ownership.isHomeOf(ns);
    return isAtHome && !hasLeftovers ? document : undefined;
  }

  /** Also finds the row that a late command of an earlier move has written after the deletion of the newer one. */
  private hasUnusedRow(replica: Replica, ns: string): boolean {
    const { ownership, group, store } = replica;
    const row = ownership.get(ns);
    const isOfPattern = ns.includes('*');
    if (row === undefined || isOfPattern) return false;
    const document = this.context.directory.namespaces.get(ns);
    if (document === undefined) return ownership.isHomeOf(ns) || readNamespace(store, ns) === undefined;
    if (row.state === 'owned') return this.unusedDocument(replica, ns) !== undefined;
    return document.group === group && ownership.isHomeOf(ns) && row.generation < document.generation;
  }

  private mustWait({ store, ownership, group }: Replica, ns: string): boolean {
    const { directory } = this.context;
    const agreesOnHome = ownership.isHomeOf(ns) === (directory.homeOf(ns) === group);
    if (!agreesOnHome || directory.patterns.isChangingHomes(ns)) return true;
    // An erasure would take the deletion of the row for a move, and wait for another round.
    return ownership.get(ns)?.state === 'owned' && hasErasures(store, ns);
  }

  private leads(replica: Replica): boolean {
    return this.context.driver.get(replica.group) === replica && replica.isReadyLeader;
  }
}
