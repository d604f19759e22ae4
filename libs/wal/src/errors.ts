/**
 * Data that had been durable is corrupt or missing. The log must not be used under its old identity: a member that
 * lost its vote could help to elect a second leader.
 */
export class LogCorruption extends Error {
  constructor(
    /** File name of the segment, without the folder. */
    readonly segment: string,
    /** Offset of the corruption in the segment, in bytes. */
    readonly offset: number,
    readonly reason: string,
    options?: { cause?: unknown },
  ) {
    super(`the log is corrupt in ${segment} at byte ${offset}: ${reason}`, options);
    this.name = 'LogCorruption';
  }
}

/** The segment was written by a program with a newer format. No file was changed. */
export class LogFormatUnsupported extends Error {
  constructor(
    readonly segment: string,
    readonly version: number,
    readonly supportedVersion: number,
  ) {
    super(
      `${segment} has log format version ${version}; this program reads versions up to ${supportedVersion}`,
    );
    this.name = 'LogFormatUnsupported';
  }
}
