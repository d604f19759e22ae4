import type { FoundingMember, IdentityStore, NodeIdentity } from '../../cluster/identity';
import type { NodeContext } from '../../cluster/node-context';

/** Keeps the facts that a repair needs in the node's identity, because they must outlast a corrupt state or log. */
export class IdentityUpdates {
  private stored: NodeIdentity;

  constructor(
    private readonly context: NodeContext,
    identities: IdentityStore,
  ) {
    this.stored = { ...context.identity, begun: true };
    context.jobs.add({
      name: 'identity_update',
      isDue: () => context.isOpened() && JSON.stringify(this.current()) !== JSON.stringify(this.stored),
      work: async () => {
        const identity = this.current();
        await identities.save(identity);
        this.stored = identity;
      },
      delaysStop: true,
    });
  }

  private current(): NodeIdentity {
    return { ...this.stored, members: this.members(), lostEntries: this.lostEntries() };
  }

  private members(): NodeIdentity['members'] {
    const { members, founders } = this.stored;
    const nodes = [...this.context.directory.nodes.values()].filter(({ state }) => state !== 'removed');
    const present = nodes.map(addressOf);
    if (present.length === 0) return members;
    return JSON.stringify(present) === JSON.stringify(founders.map(addressOf)) ? undefined : present;
  }

  private lostEntries(): NodeIdentity['lostEntries'] {
    const { driver, damaged } = this.context;
    const open = this.stored.lostEntries?.filter(
      ({ group }) => damaged.has(group) || driver.get(group)?.guard,
    );
    return open?.length === 0 ? undefined : open;
  }
}

function addressOf({ member, name, region, host, port, incarnation }: FoundingMember): FoundingMember {
  return { member, name, region, host, port, incarnation };
}
