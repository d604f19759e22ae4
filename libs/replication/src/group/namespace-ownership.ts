import { META_GROUP, type GroupId, type OwnershipCommand, type OwnershipState } from '#contracts';
import { readNamespace, type StateReader, type Ownership } from '#state-machine';
import { homeOf } from './default-group';

/**
 * The namespaces that a replica's group serves. The applied entries decide that. A leader already refuses writes from
 * the moment that it proposes a change, so that no write of a namespace follows its freeze in the log.
 *
 * A namespace without an entry here is served by its home group only.
 */
export class NamespaceOwnership {
  /** By namespace, the generation of the last freeze or handover that this leader has proposed. */
  private readonly leaving = new Map<string, number>();
  private unserved: Set<string>;

  constructor(
    private readonly group: GroupId,
    private applied: ReadonlyMap<string, Ownership>,
    private readonly homeGroups = 1,
  ) {
    this.unserved = unservedOf(applied);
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

  mayWrite(ns: string): boolean {
    return this.stateOf(ns) === 'owned' && !this.leaving.has(ns);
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
    return this.leaving.size + this.unserved.size > 0;
  }

  /** Must be called right before the leader proposes this change. */
  announce({ ns, state, generation }: Omit<OwnershipCommand, 'kind' | 'seqFloor'>): void {
    if (state !== 'owned') this.leaving.set(ns, Math.max(generation, this.leaving.get(ns) ?? 0));
  }

  /**
   * A proposal of this generation was applied or rejected, so older ones no longer matter. A proposal whose outcome is
   * unknown stays announced until then.
   */
  settled(ns: string, generation: number): void {
    if ((this.leaving.get(ns) ?? generation) <= generation) this.leaving.delete(ns);
  }

  /** Replaces the states by those that the replica has applied. */
  replace(applied: ReadonlyMap<string, Ownership>): void {
    this.applied = applied;
    this.unserved = unservedOf(applied);
  }

  /** The leader has changed. Changes that this member had announced are in the new leader's log, or lost. */
  forgetAnnounced(): void {
    this.leaving.clear();
  }

  private stateOf(ns: string): OwnershipState {
    const known = this.applied.get(ns);
    if (known !== undefined) return known.state;
    return this.group === homeOf(ns, this.homeGroups) || this.group === META_GROUP ? 'owned' : 'released';
  }
}

function unservedOf(ownerships: ReadonlyMap<string, Ownership>): Set<string> {
  return new Set([...ownerships].filter(([, { state }]) => state !== 'owned').map(([ns]) => ns));
}
