/** Limits of the requests that nodes send each other for their watchers. */
export const HISTORY_LIMITS = {
  /** Largest page that is sent to another node, unless a single batch is larger. */
  pageBytes: 1_048_576,
  /** A batch is sent in parts of this size, each of which is read and encoded in one turn of the event loop. */
  partBytes: 1_048_576,
  /** Maximum number of outstanding page requests of this node. */
  pagesAsked: 32,
  /** Maximum time that a replica waits for a change before it responds without one, in milliseconds. */
  waitMs: 2_000,
  /** Maximum time for a response, in addition to the wait. */
  answerTimeoutMs: 5_000,
  /** Maximum time in which a quorum must confirm how far the history goes. */
  confirmTimeoutMs: 4_000,
  /** Maximum number of scans that a node keeps open for others. */
  openScans: 256,
  /** A scan without a request for this long is closed. A watcher that reads nothing is disconnected before that. */
  scanIdleMs: 90_000,
  /** Maximum number of requests for one page of a scan. */
  scanAttempts: 3,
  /** Interval between requests for the newest position while a bus delivers the changes. */
  slowFollowMs: 2_000,
  /** Time for which a relay keeps a page for the other nodes of its region. */
  relayKeepMs: 2_000,
  /** Time for which a node fetches changes itself after its relay has failed. */
  relayAvoidMs: 10_000,
  /** Time for which requests for new changes may fail at all replicas. Then their watchers must use another node. */
  tailPatienceMs: 4_000,
  /** Delay after a failed request. It doubles from the first value to the second. */
  retryMinMs: 50,
  retryMaxMs: 1_000,
} as const;
