/** Limits of the MCP server. The limits of the HTTP API apply in addition. */
export const MCP_LIMITS = {
  /** Size of a result. The default is below the 25,000 tokens that Claude Code accepts. */
  resultTokens: { min: 2_000, default: 20_000, max: 100_000 },
  /** Each model has its own tokenizer, so tokens are estimated from bytes of JSON. */
  bytesPerToken: 3,
  /** Running time of a call. Most clients wait for 60 s. */
  callSeconds: 45,
  /** Calls that run at the same time. Each holds at most one page of the HTTP API in memory. */
  callsPerToken: 4,
  callsPerNode: 32,
  /** Calls that wait for one of these limits. */
  waitingCalls: 1_024,
  /** A message without the arguments of its tool, as JSON. Validation reports every invalid value, which takes time. */
  envelopeCharacters: 32_768,
  /** The id of a request. Each notification of a subscription repeats it. */
  requestIdCharacters: 256,
  /** Subscribed resources of one token in one namespace, and the length of each URI. */
  subscriptions: 1_000,
  uriCharacters: 2_048,
  /** Changes of a resource within this time cause one notification. */
  notificationMs: 100,
  /** Entities that one `search_nodes` or `open_nodes` may select, over all its pages. */
  selectedEntities: 50_000,
  /** Entities that `search_nodes` takes from a ranked search, and the time that it waits for them. */
  rankedEntities: 10,
  rankingSeconds: 25,
  /** Time that a call waits for the embeddings service in total, and that `--add-vectors` waits for one request. */
  embeddingSeconds: 15,
  addVectorsSeconds: 120,
  /** Texts in one request to that service, and the beginning of each that is sent. OpenAI accepts 8,192 tokens. */
  embeddedTexts: 32,
  embeddedBytes: 8_000,
  /** A text that is too long for the model is halved while it is longer than this. */
  shortenedBytes: 200,
  /** Retries of one request by `--add-vectors`. Pauses of 1 to 32 s outlast a rate limit per minute. */
  embeddingRetries: 6,
  retryAfterSeconds: 120,
  warningBytes: 500,
  errorCharacters: 1_000,
} as const;

/** Converts the user's limit for results to bytes. Throws a `RangeError` whose message lacks the name of the setting. */
export function resultBytesOf(maxTokens: string | undefined): number {
  const { min, max, default: standard } = MCP_LIMITS.resultTokens;
  const tokens = Number(maxTokens ?? standard);
  if (!Number.isInteger(tokens) || tokens < min || tokens > max)
    throw new RangeError(`must be a whole number from ${min} to ${max}`);
  return tokens * MCP_LIMITS.bytesPerToken;
}
