import { StateError, type Command, type MemberId } from '#contracts';
import type { Driver } from '../group/driver';
import type { NodeStatus } from '../protocol/node-status';
import type { LogStore } from '../ports';

/**
 * Rejects a command that would grow the data while the leader's disk is nearly full. Only the leader's disk counts: on
 * any other node the write takes the same room, whichever node received it from the client.
 */
export function refuseWhenFull(log: LogStore, command: Command): void {
  if (log.space() !== 'low' || !growsData(command)) return;
  throw new StateError('storage_full', 'The disk is nearly full: only reads and deletes are served.');
}

/** A held lease can still be renewed and released: a client that lost it could not clean up. */
export function growsData(command: Command): boolean {
  if (command.kind === 'lease') return command.action === 'acquire';
  if (command.kind === 'claim' || command.kind === 'fork') return true;
  if (command.kind === 'streams')
    return command.operations.some(({ op }) => op === 'create' || op === 'append');
  return command.kind === 'write' && command.operations.some(({ op }) => op === 'put' || op === 'patch');
}

export interface DiskReliefOptions {
  readonly log: LogStore;
  readonly driver: Driver;
  readonly member: MemberId;
  readonly gather: () => Promise<readonly NodeStatus[]>;
}

/**
 * Transfers leadership to a voter with free space when this node's disk is nearly full, so that writes continue. Keeps
 * leadership if no voter has room, because moving it around would not help.
 */
export class DiskRelief {
  private asking = false;

  constructor(private readonly options: DiskReliefOptions) {}

  async step(): Promise<void> {
    const { log, driver, member, gather } = this.options;
    if (this.asking || log.space() !== 'low') return;
    if (![...driver.all()].some(({ leadsOthers }) => leadsOthers)) return;
    this.asking = true;
    try {
      const nodes = await gather();
      const roomy = new Set(
        nodes.filter((node) => node.space === 'ok' && node.member !== member).map((node) => node.member),
      );
      for (const replica of driver.all()) replica.handLeadershipOver((voter) => roomy.has(voter));
    } finally {
      this.asking = false;
    }
  }
}
