import type { GroupId, LogIndex } from '#contracts';

/** The backups of this node's region. A synchronous call only starts its work, and the caller repeats it until that is done. */
export interface BackupPort {
  /**
   * Uploads the entries up to `through` that the backup lacks, before they leave this node's log. Returns `lost` if the
   * target keeps failing; the caller then continues without them.
   */
  saveLog(group: GroupId, through: LogIndex): 'saved' | 'waiting' | 'lost';
  /** One attempt of {@link saveLog}, for the trimming that an operator requests. Resolves with whether it has succeeded. */
  tryToSaveLog(group: GroupId, through: LogIndex): Promise<boolean>;
  /** Whether the target restores a group that this node uploads, to a moment of the last 75 minutes. */
  isCurrent(group: GroupId): boolean;
  /** Whether a part must not be rewritten or deleted now: it is being uploaded, and the last upload has lost its part. */
  holdsPart(snapshotId: string, group: GroupId): boolean;
  /** Removes a namespace or all of a pattern from the group up to the entry `before`. Returns whether that is complete. */
  removeNamespace(group: GroupId, ns: string, before: LogIndex): boolean;
}
