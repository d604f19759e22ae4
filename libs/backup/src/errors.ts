/** An object of a backup is invalid. */
export class BackupCorruption extends Error {
  constructor(
    readonly key: string,
    reason: string,
    options?: { cause?: unknown },
  ) {
    super(`${key}: ${reason}`, options);
    this.name = 'BackupCorruption';
  }
}

/** A newer release wrote an object of a backup. Unlike a corrupt one, it must never be deleted. */
export class BackupFormatUnsupported extends Error {
  constructor(key: string, version: number) {
    super(`${key}: format ${version} needs a newer release`);
    this.name = 'BackupFormatUnsupported';
  }
}

/** For `catch`: turns {@link BackupCorruption} into `undefined`, and throws every other error again. */
export function unlessCorrupt(error: unknown): undefined {
  if (!(error instanceof BackupCorruption)) throw error;
  return undefined;
}
