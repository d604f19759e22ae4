export { Archive, openArchive, type OpenArchiveOptions } from './archive';
export { DEFLATE_OPTIONS, type Compression } from './compression';
export { SnapshotCorruption, SnapshotFormatUnsupported } from './errors';
export { MANIFEST_FORMAT_VERSION, MANIFEST_NAME, readManifest } from './manifest';
export { PART_FORMAT_VERSION, type PartTrailer } from './part-format';
export { isArchiveName, partName, storedName } from './part-names';
export { checkpointPieces, type StoredPart } from './checkpoint-pieces';
export { partAsFile } from './part-as-file';
export { hasIntactBlocks } from './part-checksums';
export { readPart, type ReadPartOptions } from './read-part';
export { completed, type DiskDone, type SnapshotDisk, type SnapshotFile } from './snapshot-disk';
export { nodeFolders, type FolderDisk } from './folder-disk';
export { BUILDING_FOLDER, RestoreSwitch } from './restore-switch';
export { exportSnapshot, readExported, type ExportedSnapshot } from './export-file';
export {
  SHARDS_FOLDER,
  joinRecords,
  partPath,
  setAsideUnlisted,
  shardFolder,
  shardsIn,
  spreadSnapshots,
} from './shard-folders';
