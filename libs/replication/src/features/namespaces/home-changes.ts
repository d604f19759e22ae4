import { commitSeq, type CommitSeq, type GroupId, type OwnershipCommand } from '#contracts';
import { forgottenNamePages, namespacesAfter, readNamespace } from '#state-machine';
import type { HomeChange } from '../../cluster/documents';
import { acceptsNamespaces } from '../../cluster/groups-in-use';
import type { NodeContext } from '../../cluster/node-context';
import type { StoredPattern } from '../../cluster/patterns';
import { moved, unlessRejected } from '../../errors';
import { homeRuleRow } from '../../group/home-rules';
import { patternOf } from '../../group/prefix-map';
import type { Replica } from '../../group/replica';
import type { Pass } from '../../jobs/pass';
import { STEP_TIMEOUT_MS } from '../../jobs/steps';

export type HomeChangesOptions = Pick<
  NodeContext,
  'directory' | 'writer' | 'clock' | 'gather' | 'forwarding'
>;

type Row = Pick<OwnershipCommand, 'ns' | 'state' | 'generation'> & { readonly seqFloor?: CommitSeq };

const NAMES_PER_STEP = 100;

/**
 * Gives a pattern other home groups. No data moves here: existing namespaces stay where they are, and move afterwards.
 *
 * 1. The leader of each old home gives its namespaces a document and an ownership row, so that they no longer depend on
 *    their home. It closes the prefix in its log, and repeats that for the namespaces that were created in between.
 *    The new homes get its forgotten names, whose watchers must not skip their last deletions.
 * 2. The last of these leaders makes the new homes those of the pattern.
 * 3. The leader of each new home records the namespaces and longer patterns that other groups serve. It then opens the
 *    prefix in its log, above all positions of the old homes.
 *
 * Invariant: at most one group accepts the writes of a name, however old the documents of the sending node are.
 */
export class HomeChanges {
  constructor(private readonly options: HomeChangesOptions) {}

  /** Takes the steps that are due in a group, if this node leads it. */
  async advance(pass: Pass, replica: Replica): Promise<void> {
    for (const pattern of this.options.directory.patterns.pending()) {
      const { change } = pattern;
      if (change === undefined || !replica.isReadyLeader) continue;
      if (change.closing.includes(replica.group)) await this.close(pass, replica, pattern, change);
      else if (change.closing.length === 0 && change.opening.includes(replica.group))
        await this.open(replica, pattern, change);
    }
  }

  private async close(
    pass: Pass,
    replica: Replica,
    pattern: StoredPattern,
    { to }: HomeChange,
  ): Promise<void> {
    const { prefix, generation } = pattern;
    // New namespaces wait between closing and opening, so the old homes stay open while a new one can't take over.
    if (!(await this.areLed(to))) return pass.waitFor(`a new group of ${patternOf(prefix)} has no leader`);
    const startSeq = replica.commitSeq;
    await this.detachNamespaces(replica, pattern);
    await this.passForgottenNames(replica, pattern, { to, afterSeq: 0 });
    await this.record(replica, pattern, [
      { generation: generation - 1, ...homeRuleRow(prefix, replica.group, []) },
    ]);
    await this.detachNamespaces(replica, pattern);
    await this.passForgottenNames(replica, pattern, { to, afterSeq: startSeq });
    const { document, change } = await this.current(pattern);
    const closing = change.closing.filter((group) => group !== replica.group);
    await this.options.writer.writePattern({
      ...document,
      homes: closing.length === 0 ? to : document.homes,
      change: { ...change, closing, seqFloor: commitSeq(Math.max(change.seqFloor, replica.commitSeq)) },
    });
  }

  private async open(replica: Replica, pattern: StoredPattern, { to, seqFloor }: HomeChange): Promise<void> {
    const { directory, writer } = this.options;
    const { prefix, generation } = pattern;
    const { group } = replica;
    // At generation 0, these rows never replace a rule that the group has for the longer pattern.
    const inner = directory.patterns
      .below(prefix)
      .filter((longer) => longer.homes !== undefined)
      .map((longer) => ({ generation: 0, ...homeRuleRow(longer.prefix, group, []) }))
      .filter(({ ns }) => replica.ownership.get(ns) === undefined);
    await this.record(replica, pattern, [...inner, ...this.missingRows(replica, prefix)]);
    await this.record(replica, pattern, [{ generation, seqFloor, ...homeRuleRow(prefix, group, to) }]);
    const { document, change } = await this.current(pattern);
    const opening = change.opening.filter((other) => other !== group);
    await writer.writePattern({
      ...document,
      change: opening.length === 0 ? undefined : { ...change, opening },
    });
  }

  /** Gives a document and an ownership row to each namespace of the pattern that the group serves as its home. */
  private async detachNamespaces(replica: Replica, pattern: StoredPattern): Promise<void> {
    const { directory, writer } = this.options;
    const { prefix } = pattern;
    for (const names of storedNames(replica, prefix)) {
      const { document } = await this.current(pattern);
      const documents = names
        .filter((ns) => !directory.namespaces.has(ns) && this.belongsTo(ns, prefix))
        .filter((ns) => directory.homeOf(ns) === replica.group)
        .map((ns) => directory.firstDocument(ns));
      if (documents.length > 0) await writer.createNamespaces(documents, document);
    }
    await this.current(pattern);
    await this.record(replica, pattern, this.missingRows(replica, prefix));
  }

  /** A hash doesn't show its prefix, so this includes the names of other patterns. Repeating it changes nothing. */
  private async passForgottenNames(
    { store, group }: Replica,
    { prefix }: StoredPattern,
    { to, afterSeq }: { readonly to: readonly GroupId[]; readonly afterSeq: number },
  ): Promise<void> {
    const others = to.filter((home) => home !== group);
    for (const page of forgottenNamePages(store)) {
      const names = page.filter((name) => name.commitSeq > afterSeq);
      if (names.length === 0) continue;
      const command = { kind: 'forgottenNames', ns: patternOf(prefix), names } as const;
      const outcomes = await Promise.all(
        others.map((home) => this.options.forwarding.submit(home, command, STEP_TIMEOUT_MS)),
      );
      outcomes.forEach(unlessRejected);
    }
  }

  /** Returns rows for the namespaces with a document whose state in a group would otherwise follow the prefix. */
  private missingRows(replica: Replica, prefix: string): readonly Row[] {
    const { directory } = this.options;
    const rows: Row[] = [];
    for (const { ns, group, generation } of directory.documentsUnder(prefix)) {
      if (!this.belongsTo(ns, prefix) || replica.ownership.get(ns) !== undefined) continue;
      if (group === replica.group) rows.push({ ns, generation, state: 'owned' });
      else if (directory.homeOf(ns) === replica.group) rows.push({ ns, generation, state: 'released' });
    }
    return rows;
  }

  private belongsTo(ns: string, prefix: string): boolean {
    return this.options.directory.patterns.homePatternOf(ns)?.prefix === prefix;
  }

  /** Rejects if a move has written a newer row in the meantime. The next attempt leaves that namespace out. */
  private async record(replica: Replica, pattern: StoredPattern, rows: readonly Row[]): Promise<void> {
    for (let from = 0; from < rows.length; from += NAMES_PER_STEP) {
      await this.current(pattern);
      const deadlineMs = this.options.clock.monotonicMs() + STEP_TIMEOUT_MS;
      const outcomes = await Promise.all(
        rows.slice(from, from + NAMES_PER_STEP).map((row) =>
          replica.proposals.submit({
            command: { kind: 'ownership', seqFloor: commitSeq(0), ...row },
            deadlineMs,
          }),
        ),
      );
      outcomes.forEach(unlessRejected);
    }
  }

  /** Returns the newest document of a pattern. Rejects if its change has ended or was replaced. */
  private async current({
    prefix,
    generation,
  }: StoredPattern): Promise<{ readonly document: StoredPattern; readonly change: HomeChange }> {
    await this.options.writer.refreshed();
    const document = this.options.directory.patterns.get(prefix);
    if (document?.change === undefined || document.generation !== generation) throw moved();
    return { document, change: document.change };
  }

  private async areLed(groups: readonly GroupId[]): Promise<boolean> {
    const { directory, gather } = this.options;
    if (groups.some((group) => !acceptsNamespaces(directory.groups.get(group)))) return false;
    const leaders = (await gather())
      .flatMap(({ replicas }) => replicas)
      .filter(({ role }) => role === 'leader');
    return groups.every((group) => leaders.some((leader) => leader.group === group));
  }
}

/** Yields pages of the names with a prefix that have rows in a group. */
export function* storedNames(replica: Replica, prefix: string): Generator<readonly string[]> {
  if (readNamespace(replica.store, prefix) !== undefined) yield [prefix];
  for (let after: string | undefined = prefix; after !== undefined;) {
    const names: readonly string[] = namespacesAfter(replica.store, after, NAMES_PER_STEP)
      .map(([ns]) => ns)
      .filter((ns) => ns.startsWith(prefix));
    if (names.length > 0) yield names;
    after = names[NAMES_PER_STEP - 1];
  }
}
