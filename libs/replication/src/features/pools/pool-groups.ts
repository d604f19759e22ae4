import { type GroupId, META_GROUP, type NamespacePattern } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { nodeOf } from '../../cluster/shards';

/** The sets of patterns whose groups a node remembers. */
const REMEMBERED = 1_024;

/** The groups that may serve a set of patterns in this region, each with a name that leads to it. */
export type Leads = ReadonlyMap<GroupId, string>;

export class PoolGroups {
  private readonly recent = new Map<string, Leads>();
  private isOutdated = false;

  constructor(
    private readonly context: Pick<
      NodeContext,
      'directory' | 'driver' | 'identity' | 'network' | 'region' | 'routing'
    >,
  ) {}

  /** Reads all patterns. Throws `region_not_allowed` if only other regions serve the patterns. */
  current(patterns: readonly NamespacePattern[]): Leads {
    const { directory, routing } = this.context;
    const used = new Set(
      patterns.flatMap(({ text, isPrefix }) =>
        isPrefix ? [...directory.groupsUnder(text)] : directory.groupOf(text),
      ),
    );
    const leads = new Map([...routing.groupsWith(patterns)].filter(([group]) => used.has(group)));
    if (leads.size === 0)
      for (const { text, isPrefix } of patterns) routing.refuseOutside(isPrefix ? `${text}*` : text);
    return leads;
  }

  /** Like {@link current}, but it can be a tick old. That suits requests that wait, and look again. */
  remembered(patterns: readonly NamespacePattern[]): Leads {
    const key = JSON.stringify(patterns);
    const leads = this.recent.get(key) ?? this.current(patterns);
    if (this.recent.size >= REMEMBERED) this.recent.clear();
    this.recent.set(key, leads);
    return leads;
  }

  /**
   * Whether this node must end the waits of workers, so that they try another one. It has then been without all groups of
   * the patterns for longer than an election takes, or without some of them because it reaches no other node.
   */
  isCutOff(patterns: readonly NamespacePattern[], hasFailed: (group: GroupId) => boolean): boolean {
    const { driver } = this.context;
    // The meta group stands in for a group without a replica here.
    const isLost = (group: GroupId): boolean =>
      hasFailed(group) && (driver.get(group) ?? driver.get(META_GROUP))?.judgement.isCurrent === false;
    const groups = [...this.remembered(patterns).keys()];
    return groups.some(isLost) && (groups.every(isLost) || this.isAlone());
  }

  directoryChanged(): void {
    this.isOutdated = true;
  }

  tick(): void {
    if (this.isOutdated) this.recent.clear();
    this.isOutdated = false;
  }

  /** The only node of a region doesn't count: its workers have no other node for the namespaces that are pinned there. */
  private isAlone(): boolean {
    const { directory, identity, network, region } = this.context;
    const others = [...directory.nodes.values()].filter(
      ({ name, state }) => state === 'active' && nodeOf(name) !== nodeOf(identity.name),
    );
    return (
      others.some((node) => node.region === region) && !others.some(({ member }) => network.connected(member))
    );
  }
}
