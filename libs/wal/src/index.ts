export { type Disk, type DiskAccess, type DiskDone, type DiskFile, nodeDisk } from './disk';
export { LogCorruption, LogFormatUnsupported } from './errors';
export type { LogObserver } from './group-commit';
export type { Log } from './log';
export { openLogReader, type LogReader } from './log-reader';
export { LogRepair } from './log-repair';
export { DEFAULT_SEGMENT_BYTES, openLog, type OpenLogOptions } from './open-log';
export { FORMAT_VERSION } from './record';
export {
  verifyLog,
  type LogDamage,
  type LogReport,
  type VerifiedGroup,
  type VerifiedSegment,
} from './verify-log';
