export { type CopiedItems, copyItems, type CopyItemsOptions } from './copy-items.js';
export { CopyError } from './copy-report.js';
export { type CopiedThreads, copyThreads, type CopyThreadsOptions } from './copy-threads.js';
export { StaleWriteOwnerError } from './ownership.js';
export { type Graph, runGraph, type RunGraphOptions } from './serving/run-graph.js';
export { AgentStateSaver, type SaverOptions } from './saver.js';
export { AgentStateStore, type StoreOptions, type TtlOptions } from './store.js';
export type { MessagePreview, ThreadMetadata, ThreadStatus } from './summaries.js';
export type { ListThreadsOptions, ThreadMatch, ThreadSummary } from './thread-list.js';
