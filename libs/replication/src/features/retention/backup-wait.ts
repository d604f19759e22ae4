import type { GroupId, LogIndex } from '#contracts';
import type { Clock, LogStore } from '../../ports';
import type { BackupPort } from '../snapshots/backup-port';

export interface BackupWaitOptions {
  readonly backups?: Pick<BackupPort, 'saveLog'> | undefined;
  readonly log: Pick<LogStore, 'stats'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** The usual size of the log. With less room than this above the margin, the disk is about to refuse writes. */
  readonly logBytes: number;
}

/** Time that an upload gets on such a disk. A target that hangs, or is slower than the clients, must not stop their writes. */
const PATIENCE_MS = 30_000;

/** Keeps entries in the log until the backup has them. */
export class BackupWait {
  /** The end of an upload stays the same until it is reached; otherwise a busy log would never be trimmed. */
  private readonly uploads = new Map<GroupId, { readonly through: LogIndex; readonly sinceMs: number }>();

  constructor(private readonly options: BackupWaitOptions) {}

  /** Returns the index, at most `wanted`, up to which the log may be trimmed now; 0 during an upload. */
  trimmableTo(group: GroupId, wanted: LogIndex): number {
    const { backups, log, clock, logBytes } = this.options;
    const upload = this.uploads.get(group) ?? { through: wanted, sinceMs: clock.monotonicMs() };
    const through = Math.min(upload.through, wanted) as LogIndex;
    this.uploads.delete(group);
    if (backups?.saveLog(group, through) !== 'waiting') return through;
    const { freeBytes, marginBytes } = log.stats();
    const isDiskTight = freeBytes < marginBytes + logBytes;
    if (isDiskTight && clock.monotonicMs() >= upload.sinceMs + PATIENCE_MS) return wanted;
    this.uploads.set(group, upload);
    return 0;
  }
}
