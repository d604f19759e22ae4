/**
 * A replica's stored state is corrupt: a checksum did not match, or a file is missing. It must not be trusted: a member
 * of a cluster moves the replica aside and rebuilds it from its peers, a single node reports the error and stops.
 */
export class StateCorruption extends Error {
  constructor(
    /** The folder of the corrupt replica. */
    readonly location: string,
    detail: string,
    options?: { cause?: unknown },
  ) {
    super(`state in ${location} is corrupt: ${detail}`, options);
    this.name = 'StateCorruption';
  }
}
