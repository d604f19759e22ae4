export { crowd, type CrowdedState, LARGE_NS, listOf, RUNS_NS, textJson } from './crowded-state';
export { COPY_NS, HEAVY_USES } from './heavy-commands';
export { type EntryCost, MeteredGroup } from './metered-group';
export { rewind, rewindCommand, stepRewind } from './rewind-commands';
export {
  claimRuns,
  type HeldRun,
  reportRuns,
  retryRun,
  sendRun,
  startAndWait,
  startRun,
} from './run-requests';
export { strandedRuns } from './stranded-runs';
