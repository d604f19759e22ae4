import type { GroupId, LogIndex } from '#contracts';
import type { BackupPort } from '#replication';

/** Connects the node to the backups, which start after it because they read its log. Until then, the node waits. */
export class BackupLink implements BackupPort {
  backups: BackupPort | undefined;

  saveLog(group: GroupId, through: LogIndex): ReturnType<BackupPort['saveLog']> {
    return this.backups?.saveLog(group, through) ?? 'waiting';
  }

  async tryToSaveLog(group: GroupId, through: LogIndex): Promise<boolean> {
    return (await this.backups?.tryToSaveLog(group, through)) ?? false;
  }

  isCurrent(group: GroupId): boolean {
    return this.backups?.isCurrent(group) ?? false;
  }

  holdsPart(snapshotId: string, group: GroupId): boolean {
    return this.backups?.holdsPart(snapshotId, group) ?? false;
  }

  removeNamespace(group: GroupId, ns: string, before: LogIndex): boolean {
    return this.backups?.removeNamespace(group, ns, before) ?? false;
  }
}
