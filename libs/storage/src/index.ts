export { FolderInUse, type FolderLock, isKnownInUse, lockFolder, lockUntouched } from './folder-lock';
export { ForeignFolder, IDENTITY_FILES, IdentityFile, UnknownFolderFormat } from './identity-file';
export { syncFolder } from './generation-pointer';
export type { Release } from './releases';
export { StateStoreFailure } from './rocks-state-store';
export { RocksStateViews } from './rocks-state-views';
export { RocksStateStores, type RocksStateStoresOptions } from './rocks-state-stores';
export { WriteHung } from './write-thread';
export { DEFAULT_STATE_MEMORY, type StateMemory } from './rocks-options';
