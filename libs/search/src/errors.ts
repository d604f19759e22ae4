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

export function outOfMemory(limitBytes: number): StateError {
  return new StateError(
    'storage_full',
    `The search index of this namespace does not fit into memory (SEARCH_MEMORY_BYTES=${limitBytes}). ` +
      'Raise the limit, or keep the searchable objects in a smaller namespace.',
    { limit_bytes: limitBytes },
  );
}

export function resultsTooLarge(): StateError {
  const detail = `The objects found exceed ${LIMITS.searchResultBytes} bytes in total; lower the limit.`;
  return new StateError('payload_too_large', detail, { limit_bytes: LIMITS.searchResultBytes });
}
