import type { NamespaceDocument } from '../../cluster/documents';
import type { NodeContext } from '../../cluster/node-context';
import type { Replica } from '../../group/replica';
import type { LogCopies } from '../reservations/log-copies';
import { planOf } from '../reservations/log-copy';

/** A move that has run out of room needs this much more than before, so that a low estimate doesn't repeat it. */
const GROWTH_AFTER_OVERRUN = 1.25;

/** The result of the earlier attempts of a move. */
interface Attempts {
  readonly factor: number;
  /** Whether the old group has released the namespace. It is unavailable until it has arrived. */
  readonly isHandedOver: boolean;
}

const NO_ATTEMPTS: Attempts = { factor: 1, isHandedOver: false };

/** Reserves the room for namespaces that move into the groups that this node leads. */
export class MoveRoom {
  private readonly attempts = new Map<string, Attempts>();

  constructor(
    private readonly context: Pick<NodeContext, 'copySizes' | 'holders' | 'directory'>,
    private readonly copies: LogCopies,
  ) {}

  /** Rejects with `noRoom`, or with `timeout` while the namespace is being measured. */
  async reserve({ ns, group }: NamespaceDocument, target: Replica): Promise<void> {
    const { copySizes, holders } = this.context;
    const plan = planOf('move', ns, await copySizes.of({ group, ns }, holders(group)));
    const { factor, isHandedOver } = this.attempts.get(ns) ?? NO_ATTEMPTS;
    await this.copies.reserve(target, { ...plan, bytes: plan.bytes * factor, mayUseMargin: isHandedOver });
  }

  release(ns: string, target: Replica): void {
    this.copies.release(target, { work: 'move', ns });
  }

  ranOut(ns: string): void {
    const known = this.attempts.get(ns) ?? NO_ATTEMPTS;
    this.attempts.set(ns, { ...known, factor: known.factor * GROWTH_AFTER_OVERRUN });
  }

  handedOver(ns: string): void {
    this.attempts.set(ns, { factor: 1, isHandedOver: true });
  }

  /** Forgets the attempts of moves that have ended. */
  tick(): void {
    const { namespaces } = this.context.directory;
    for (const ns of this.attempts.keys())
      if (namespaces.get(ns)?.movingTo === undefined) this.attempts.delete(ns);
  }
}
