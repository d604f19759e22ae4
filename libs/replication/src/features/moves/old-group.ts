import { commitSeq, type CommitSeq, type OwnershipState, StateError } from '#contracts';
import type { Versioned } from '../../cluster/directory';
import type { NamespaceDocument } from '../../cluster/documents';
import type { NodeContext } from '../../cluster/node-context';
import { unlessRejected } from '../../errors';
import { STEP_TIMEOUT_MS } from '../../jobs/steps';
import { LIVE_MOVES_LEVEL } from '../../protocol/levels';

export const NO_FLOOR = commitSeq(0);

/** The steps of a move in the log of the group that the namespace leaves. Any node can take them. */
export class OldGroup {
  constructor(private readonly context: Pick<NodeContext, 'directory' | 'forwarding' | 'writer'>) {}

  /** Returns the group's commit position. Rejects with `conflict` if the move was cancelled. */
  advance(document: NamespaceDocument, state: 'frozen' | 'released'): Promise<CommitSeq> {
    return this.decide(document, document.generation + 1, state);
  }

  /**
   * Cancels a move, so that the old group serves the namespace again. The hand-over would be in the same log, so only
   * one of the two happens. Works while the target can't be reached.
   *
   * Resolves with the document to write. Rejects with `conflict` if the move has gone too far.
   */
  async cancel(document: Versioned<NamespaceDocument>): Promise<Versioned<NamespaceDocument>> {
    const { movingTo, erasing } = document;
    if (this.context.directory.commandLevel < LIVE_MOVES_LEVEL) {
      const detail = 'A move can be cancelled once all nodes run this version: upgrade the others first.';
      throw new StateError('not_ready', detail, { retry_after: 60 });
    }
    const generation = cancelledAt(document);
    await this.decide(document, generation, 'owned').catch((error: unknown) => {
      if (!isConflict(error)) throw error;
      const detail =
        'The namespace has been handed over to its new placement; try again when it has arrived.';
      throw new StateError('conflict', detail, { retry_after: 1 });
    });
    const left = movingTo === undefined ? [] : [movingTo];
    return { ...document, generation, movingTo: undefined, erasing: [...new Set([...erasing, ...left])] };
  }

  /**
   * Cancels an attempt, and so its freeze. The move stays in the document, at a new generation. Returns false if the
   * namespace has been handed over.
   */
  async startOver(document: Versioned<NamespaceDocument>): Promise<boolean> {
    try {
      await this.cancel(document);
    } catch (error) {
      if (isConflict(error)) return false;
      throw error;
    }
    await this.context.writer.writeNamespace({ ...document, generation: cancelledAt(document) });
    return true;
  }

  private async decide(
    { ns, group }: NamespaceDocument,
    generation: number,
    state: OwnershipState,
  ): Promise<CommitSeq> {
    const command = { kind: 'ownership', ns, generation, state, seqFloor: NO_FLOOR } as const;
    const outcome = await this.context.forwarding.submit(group, command, STEP_TIMEOUT_MS);
    return unlessRejected(outcome).commitSeq;
  }
}

/**
 * The generation at which a move is cancelled, and above which the next one begins. The move itself runs at the one
 * before, so its steps are rejected after the cancellation, and a late cancellation is rejected after the next move.
 */
export function cancelledAt({ generation }: NamespaceDocument): number {
  return generation + 2;
}

export function isConflict(error: unknown): boolean {
  return error instanceof StateError && error.code === 'conflict';
}
