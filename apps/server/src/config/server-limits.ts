/** Limits on the number and duration of connections, so that silent clients cannot exhaust the server. */
export const SERVER_LIMITS = {
  /** Limit for a TLS handshake. */
  handshakeTimeoutMs: 10_000,
  /** From the opening of a connection, or the end of the previous request, to the end of the headers. */
  headersTimeoutMs: 20_000,
  /** From the start of a request to the end of its body. */
  requestTimeoutMs: 60_000,
  /** Idle time between requests; longer than the usual 60 s of proxies, so that they close first. */
  keepAliveTimeoutMs: 72_000,
  /** Time without a byte in either direction during a request; watches send keep-alives more often. */
  inactivityTimeoutMs: 300_000,
  /** Interval at which Node enforces these limits. */
  checkIntervalMs: 5_000,
  /** Request line and headers; fits a percent-encoded id of 512 bytes and a token. */
  headerBytes: 32_768,
  /** Open channels of a process, and the size of a request on one. Together they limit the memory of partial frames. */
  channels: 1_024,
  frameBytes: 65_536,
  /** Requests at a time on a channel. */
  channelRequests: 128,
  /** Requests at a time on a connection of HTTP/2: enough for all watches and requests of a web page. */
  streamsPerConnection: 256,
  /** Buffers of a connection of HTTP/2, in MB. */
  connectionMegabytes: 32,
  /** Default of `MAX_WATCHERS`, if the limit of open files allows it. */
  watchers: 10_000,
  /**
   * Connections in addition to those of watchers, and the share of them that one address leaves to others by default.
   */
  requestConnections: 16_384,
  connectionsForOthers: 4_096,
} as const;
