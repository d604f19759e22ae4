import { type GroupId, META_GROUP, type OwnershipState } from '#contracts';
import { type Ownership, type OwnershipChanges, readNamespace, type StateReader } from '#state-machine';
import { homeOf } from './default-group';
import { type HomeRule, homeRulesOf, isHomeBy, isHomeRuleRow } from './home-rules';
import { PrefixMap } from './prefix-map';

/**
 * The namespaces that a replica's group serves, according to the applied entries.
 *
 * A namespace without an entry here is served by its home group only: see {@link HomeRule}.
 */
export class NamespaceOwnership {
  private readonly applied = new Map<string, Ownership>();
  private readonly unserved = new Set<string>();
  private homeRules = new PrefixMap<HomeRule>();

  constructor(
    private readonly group: GroupId,
    applied: ReadonlyMap<string, Ownership>,
    private readonly homeGroups = 1,
  ) {
    this.update(applied);
  }

  /** Returns the recorded state of a namespace in the group. */
  get(ns: string): Ownership | undefined {
    return this.applied.get(ns);
  }

  /** Returns a copy with the states of this moment. */
  copy(): NamespaceOwnership {
    return new NamespaceOwnership(this.group, this.applied, this.homeGroups);
  }

  mayRead(ns: string): boolean {
    const state = this.stateOf(ns);
    return state === 'owned' || state === 'frozen';
  }

  /**
   * Whether the replica's state has rows of namespaces that the group doesn't serve, or is about to move away. They may
   * be copied until they are erased, so none of them may expire or be compacted.
   */
  hasUnserved(state: StateReader): boolean {
    for (const ns of this.unserved) {
      const isErased = this.applied.get(ns)?.state === 'released' && readNamespace(state, ns) === undefined;
      if (isErased) this.unserved.delete(ns);
    }
    return this.unserved.size > 0;
  }

  /** Replaces the states by those that the replica has applied. */
  replace(applied: OwnershipChanges): void {
    this.applied.clear();
    this.unserved.clear();
    this.homeRules = new PrefixMap();
    this.update(applied);
  }

  update(changes: OwnershipChanges): void {
    for (const [ns, ownership] of changes) {
      if (ownership === undefined) this.applied.delete(ns);
      else this.applied.set(ns, ownership);
      if (ownership === undefined || ownership.state === 'owned') this.unserved.delete(ns);
      else this.unserved.add(ns);
    }
    if ([...changes.keys()].some(isHomeRuleRow)) this.homeRules = homeRulesOf(this.applied);
  }

  stateOf(ns: string): OwnershipState {
    const known = this.applied.get(ns);
    if (known !== undefined) return known.state;
    return this.isHomeOf(ns) ? 'owned' : 'released';
  }

  /** Whether the group serves a namespace for which it has no recorded state. */
  isHomeOf(ns: string): boolean {
    const rule = this.homeRules.longest(ns);
    if (rule !== undefined) return isHomeBy(rule, ns);
    return this.group === homeOf(ns, this.homeGroups) || this.group === META_GROUP;
  }

  /** Whether an entry has released a namespace, by its name or by a prefix. */
  hasReleased(ns: string): boolean {
    const isRecorded = this.applied.has(ns) || this.homeRules.longest(ns) !== undefined;
    return isRecorded && this.stateOf(ns) === 'released';
  }
}
