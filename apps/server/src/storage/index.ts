export type { Quarantine } from './quarantine';
export {
  type NodeData,
  Storage,
  groupsPerShard,
  isClustered,
  type StorageContext,
  startErrorOf,
  whenDiskHasSpace,
} from './storage';
export { StorageModule } from './storage.module';
