import { StateError } from '#contracts';

/** A replica's stored state is corrupt: a checksum did not match, or a file is missing. */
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

/** The error for a client whose request needs a corrupt state. Nothing was written. */
export class Unreadable extends StateError {
  constructor() {
    super(
      'not_ready',
      'The request needs data that is corrupt on this node. Retry, in case another node has a copy; /ready shows the operator what to do.',
      { retry_after: 5 },
    );
  }
}

/** Whether another replica may be able to serve the request. */
export function isUnreadable(error: unknown): boolean {
  return error instanceof Unreadable || error instanceof StateCorruption;
}
