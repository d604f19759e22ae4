import { type CommitSeq, LIMITS, StateError } from '#contracts';

export function invalid(field: string, reason: string): StateError {
  return new StateError('invalid_request', `${field}: ${reason}`, { errors: [{ field, reason }] });
}

/** `position` is set if the index is complete up to there, and only lacks later changes. */
export function building(objects: number, position: CommitSeq | undefined): StateError {
  return new StateError(
    'not_ready',
    `The search index of this namespace is building, with ${objects} objects so far; try again shortly.`,
    { retry_after: 1, state: 'building', indexed_objects: objects, indexed_seq: position },
  );
}

/** The index or the history that a search was using is gone. Another attempt can succeed at once. */
export function indexLost(): StateError {
  const detail = 'The search index of this namespace is being replaced; try again shortly.';
  return new StateError('not_ready', detail, { retry_after: 1, state: 'building' });
}

export function isIndexLost(error: unknown): boolean {
  return error instanceof StateError && error.message === indexLost().message;
}

/** `diskRefusal` names the node and the free space that it lacks. */
export function indexTooLarge(limitBytes: number, diskRefusal: StateError | undefined): StateError {
  return new StateError(
    'storage_full',
    `The search index of this namespace fits neither the disk nor memory (SEARCH_MEMORY_BYTES=${limitBytes}). ` +
      (diskRefusal === undefined
        ? 'Free disk space, or raise the limit.'
        : `${diskRefusal.message} Or raise the limit.`),
    { limit_bytes: limitBytes, ...diskRefusal?.extras },
  );
}

export function resultsTooLarge(): StateError {
  const detail = `The objects found exceed ${LIMITS.searchResultBytes} bytes in total; lower the limit.`;
  return new StateError('payload_too_large', detail, { limit_bytes: LIMITS.searchResultBytes });
}
