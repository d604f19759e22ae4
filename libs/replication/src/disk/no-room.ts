import { StateError } from '#contracts';
import { describeShortage, type Shortage } from '../protocol/disk-reports';

/** A copy doesn't fit on the disk of a node. */
export function noRoom(shortage: Shortage): StateError {
  return new StateError(
    'storage_full',
    `There is no room for a copy: ${describeShortage(shortage)}. Enlarge that disk, or delete data.`,
    { node_id: shortage.node, missing_bytes: shortage.missingBytes },
  );
}

/** Returns the bytes that a disk lacks, if the error is {@link noRoom}. It may come from another node. */
export function missingBytesOf(error: unknown): number | undefined {
  return error instanceof StateError ? error.extras.missing_bytes : undefined;
}

export function isNoRoom(error: unknown): error is StateError {
  return missingBytesOf(error) !== undefined;
}
