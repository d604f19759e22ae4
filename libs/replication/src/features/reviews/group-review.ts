import type { Term } from '#contracts';
import { type NamespaceRow, namespacesAfter, readNamespace, writtenNames } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import type { Replica } from '../../group/replica';

/** Namespaces that one step examines. */
const PAGE_NAMESPACES = 64;

/** The part of a feature that finds its work among the namespaces of one group. It exists for one term of a leader. */
export interface Reviewer {
  /** Must be quick. `row` is `undefined` if the group has no data of the namespace. */
  review(ns: string, row: NamespaceRow | undefined): void;
}

/** `reviewAgain` takes a name or a pattern. */
export type NewReviewer<Kind extends Reviewer = Reviewer> = (
  replica: Replica,
  reviewAgain: (name: string) => void,
) => Kind;

/**
 * Passes the namespaces of a group to the reviewers of its leader (docs/adr/0255-idle-tenants.md).
 *
 * Invariant: a namespace is reviewed after each change of its rows, its ownership or its settings, and once in each
 * term, because the previous leader may have left work undone.
 */
export class GroupReview {
  readonly reviewers: ReadonlyMap<NewReviewer, Reviewer>;
  readonly end: () => void;
  private readonly term: Term;
  private readonly changed = new Set<string>();
  /** The unfinished reviews of all namespaces with a prefix. */
  private readonly sweeps = new Map<string, Generator<void, void>>();
  private isLost = false;

  constructor(
    private readonly replica: Replica,
    private readonly directory: Pick<Directory, 'cohorts'>,
    kinds: readonly NewReviewer[],
  ) {
    this.term = replica.term;
    this.reviewers = new Map(kinds.map((create) => [create, create(replica, (name) => this.add(name))]));
    this.end = replica.follow({
      wrote: (writes) => {
        for (const name of writtenNames(writes)) this.add(name);
      },
      lost: () => (this.isLost = true),
    });
    this.add('*');
  }

  get isCurrent(): boolean {
    return !this.isLost && this.replica.isLeader && this.replica.term === this.term;
  }

  get hasChanges(): boolean {
    return this.changed.size > 0;
  }

  get isSweeping(): boolean {
    return this.sweeps.size > 0;
  }

  /** Schedules the review of a namespace, or of all that match a pattern. */
  add(name: string): void {
    const star = name.indexOf('*');
    if (star < 0) this.changed.add(name);
    else this.sweeps.set(name.slice(0, star), this.sweep(name.slice(0, star)));
  }

  /** Reviews one page of the changed namespaces. */
  reviewChanges(): void {
    let left = Math.min(PAGE_NAMESPACES, this.changed.size);
    for (const ns of this.changed) {
      if (left-- === 0) return;
      this.changed.delete(ns);
      this.review(ns, readNamespace(this.replica.reader, ns));
    }
  }

  /** Reviews one page of a sweep. Sweeps take turns, so that a long one doesn't delay a pattern with few namespaces. */
  continueSweep(): void {
    const [first] = this.sweeps;
    if (first === undefined) return;
    const [prefix, sweep] = first;
    this.sweeps.delete(prefix);
    if (sweep.next().done !== true && !this.sweeps.has(prefix)) this.sweeps.set(prefix, sweep);
  }

  private *sweep(prefix: string): Generator<void, void> {
    const { replica, directory } = this;
    if (prefix !== '') this.review(prefix, readNamespace(replica.store, prefix));
    for (let after: string | undefined = prefix; after !== undefined;) {
      const following = namespacesAfter(replica.store, after, PAGE_NAMESPACES);
      const page: typeof following = following.filter(([ns]) => ns.startsWith(prefix));
      for (const [ns, row] of page) this.review(ns, row);
      after = page[PAGE_NAMESPACES - 1]?.[0];
      if (after !== undefined) yield;
    }
    // A namespace with settings of its own may have no data yet.
    let count = 0;
    for (const cohort of directory.cohorts) {
      if (cohort.dropped || cohort.group !== replica.group) continue;
      for (const ns of cohort.names(prefix)) {
        if (readNamespace(replica.store, ns) === undefined) this.review(ns, undefined);
        if (++count % PAGE_NAMESPACES === 0) yield;
      }
    }
  }

  private review(ns: string, row: NamespaceRow | undefined): void {
    for (const reviewer of this.reviewers.values()) reviewer.review(ns, row);
  }
}
