import type { FoundingMember, IdentityStore, NodeIdentity } from '../../cluster/identity';
import type { NodeContext } from '../../cluster/node-context';

/** Keeps the facts that a repair needs in the node's identity, because they must outlast a corrupt state or log. */
export class IdentityUpdates {
  private stored: NodeIdentity;
  private saving: Promise<void> | undefined;

  constructor(
    private readonly context: NodeContext,
    private readonly identities: IdentityStore,
  ) {
    this.stored = { ...context.identity, begun: true };
  }

  tick(): void {
    const { isOpened, onWarning } = this.context;
    if (this.saving !== undefined || !isOpened()) return;
    const next = { ...this.stored, members: this.members(), lostEntries: this.lostEntries() };
    if (JSON.stringify(next) === JSON.stringify(this.stored)) return;
    this.saving = this.identities
      .save(next)
      .then(
        () => void (this.stored = next),
        (error: unknown) =>
          onWarning('the identity of the node could not be saved; retrying', error as Error),
      )
      .finally(() => (this.saving = undefined));
  }

  /** The node's files must not change after it has stopped. */
  async stop(): Promise<void> {
    await this.saving;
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
