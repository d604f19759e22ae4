export { ENVIRONMENT, SERVER_CONFIG } from './injection-tokens';
export { configWarnings } from './config-warnings';
export { fileWarnings, openFilesLimit } from './file-budget';
export { FileWatch } from './file-watch';
export { memoryBudget } from './memory-budget';
export { capabilityKeyFiles, readCapabilityKeys, readConfig } from './read-config';
export type { CapabilityKey, LogLevel, ServerConfig, TlsFiles } from './server-config';
export { StartError } from './start-error';
export { programVersion } from './version';
