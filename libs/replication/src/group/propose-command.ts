import { CodecError, decodeCommand } from '#codec';
import { StateError, type Command, type CommandOutcome, type OwnershipCommand } from '#contracts';
import { refuseWhenFull } from '../node/disk-space';
import type { LogStore } from '../ports';
import type { Quotas } from '../features/quotas/quotas';
import type { WriteTracer } from './write-tracer';
import { moved } from '../errors';
import type { CombinedStreams } from '../features/streams/combined-streams';
import type { Replica } from './replica';

interface ProposalContext {
  readonly log: LogStore;
  readonly streams: CombinedStreams;
  readonly quotas: Quotas;
  readonly tracer?: WriteTracer | undefined;
  readonly deadlineMs: number;
}

/**
 * Proposes a command that another node sent to this leader. Refuses a command that this release can't read, because it
 * would stop every replica of this release once committed, and a write of a namespace that the group doesn't serve.
 */
export function proposeForwarded(
  replica: Replica,
  command: Uint8Array,
  context: ProposalContext,
): Promise<CommandOutcome> {
  const decoded = readForwarded(command);
  const outcome = proposeDecoded(replica, decoded, command, context);
  if ('ns' in decoded) context.tracer?.began('commit', replica.group, decoded, outcome);
  return outcome;
}

function proposeDecoded(
  replica: Replica,
  decoded: Command,
  command: Uint8Array,
  { log, streams, quotas, deadlineMs }: ProposalContext,
): Promise<CommandOutcome> {
  refuseWhenFull(log, decoded);
  if (decoded.kind === 'ownership') return proposeOwnership(replica, decoded, { bytes: command, deadlineMs });
  if ((decoded.kind === 'write' || decoded.kind === 'streams') && quotas.restricts(decoded))
    return quotas.propose(replica, { command: decoded, bytes: command, deadlineMs });
  if (decoded.kind === 'streams') return streams.propose(replica, decoded, deadlineMs);
  if (
    decoded.kind === 'write' ||
    decoded.kind === 'lease' ||
    decoded.kind === 'remove' ||
    decoded.kind === 'erasure' ||
    decoded.kind === 'fork'
  ) {
    if (!replica.mayWrite(decoded.ns)) throw moved();
  } else if (decoded.kind !== 'snapshot') {
    throw new StateError('invalid_request', 'Only the leader itself can propose this command.');
  }
  return replica.propose(command, deadlineMs);
}

function readForwarded(command: Uint8Array): Command {
  try {
    return decodeCommand(command).command;
  } catch (error) {
    if (!(error instanceof CodecError)) throw error;
    throw new StateError(
      'not_ready',
      'The leader runs an older release than the node that sent the write; finish the upgrade, then try again.',
      { retry_after: 1 },
    );
  }
}

/** Proposes a new state of a namespace in this group. If that ends writes there, they are refused from now on. */
export async function proposeOwnership(
  replica: Replica,
  command: OwnershipCommand,
  { bytes, deadlineMs }: { readonly bytes: Uint8Array; readonly deadlineMs: number },
): Promise<CommandOutcome> {
  if (!replica.isReadyLeader) throw moved();
  const { ns, generation } = command;
  replica.ownership.announce(command);
  try {
    const outcome = await replica.propose(bytes, deadlineMs);
    replica.ownership.settled(ns, generation);
    return outcome;
  } catch (error) {
    // After a timeout the change may still be committed, and a write that is accepted now would follow it.
    if (!(error instanceof StateError && error.code === 'timeout')) replica.ownership.settled(ns, generation);
    throw error;
  }
}
