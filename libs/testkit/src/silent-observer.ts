import type { WatchObserver } from '#watch';

/** For tests that read no metrics of watches. */
export const SILENT_WATCH_OBSERVER: WatchObserver = {
  clients: () => undefined,
  events: () => undefined,
  dropped: () => undefined,
  backlog: () => undefined,
  emitLag: () => undefined,
  received: () => undefined,
  resumed: () => undefined,
};
