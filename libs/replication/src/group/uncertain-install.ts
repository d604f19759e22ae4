/**
 * The disk failed while another state was being installed, so it is unknown which state a crash would leave in place.
 * The process must end without changing either; the next start opens the one that the disk names.
 */
export class UncertainInstall extends Error {
  constructor(
    /** The folder of the replica. */
    readonly location: string,
    cause: unknown,
  ) {
    super(`the disk failed while a new state was being installed in ${location}; restart the node`, {
      cause,
    });
    this.name = 'UncertainInstall';
  }
}
