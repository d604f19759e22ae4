import { z } from 'zod';
import { isVector, LIMITS } from '#contracts';
import { withDeadline } from '../deadline';
import { MCP_LIMITS } from '../limits';
import { beginningOf } from '../results';

/** A service with OpenAI's `POST /embeddings`. */
export interface EmbeddingsService {
  /** The URL of that route. */
  readonly url: URL;
  readonly model: string;
  readonly apiKey: string | undefined;
}

export type Vector = readonly number[];

/** The service returned no vectors. The message never contains the API key. */
export class EmbeddingsError extends Error {
  constructor(
    message: string,
    /** Whether the service rejected these texts, so that others may succeed. */
    readonly isAboutTexts: boolean,
  ) {
    super(message);
  }
}

const VECTOR = z.custom<Vector>(
  (value) => isVector(value) && value.length <= LIMITS.vectorDimensions && value.some((one) => one !== 0),
);
const RESPONSE = z.object({ data: z.array(z.object({ index: z.int().optional(), embedding: VECTOR })) });
const REJECTED_INPUT = [400, 413, 422];
const REJECTED_KEY = [401, 403];

/** Requests the vectors for one piece of work, such as a call of a tool. All requests share one time limit. */
export class Embedder {
  /** A write that is repeated after a conflict has mostly the same texts. */
  private readonly vectors = new Map<string, Vector>();
  private spentMs = 0;
  private failure: EmbeddingsError | undefined;

  constructor(
    readonly service: EmbeddingsService,
    private readonly signal?: AbortSignal,
    private readonly seconds: number = MCP_LIMITS.embeddingSeconds,
  ) {}

  /** Returns a vector for each text. After an {@link EmbeddingsError}, it sends no further request. */
  async vectorsOf(texts: readonly string[]): Promise<readonly Vector[]> {
    const missing = [...new Set(texts)].filter((text) => !this.vectors.has(text));
    while (missing.length > 0) {
      if (this.failure) throw this.failure;
      const group = missing.splice(0, MCP_LIMITS.embeddedTexts);
      const startMs = performance.now();
      const deadline = {
        ms: Math.max(0, this.seconds * 1_000 - this.spentMs),
        message: `no response within ${this.seconds} s`,
      };
      try {
        const vectors = await withDeadline(this.signal, deadline, (signal) => this.request(group, signal));
        group.forEach((text, at) => this.vectors.set(text, vectors[at]!));
      } catch (error) {
        throw (this.failure = this.failureOf(error as Error));
      }
      this.spentMs += performance.now() - startMs;
    }
    return texts.map((text) => this.vectors.get(text)!);
  }

  private async request(texts: readonly string[], signal: AbortSignal): Promise<readonly Vector[]> {
    const { url, model, apiKey } = this.service;
    const input = texts.map((text) => beginningOf(text, MCP_LIMITS.embeddedBytes));
    const response = await fetch(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...(apiKey && { authorization: `Bearer ${apiKey}` }) },
      body: JSON.stringify({ model, input, encoding_format: 'float' }),
      signal,
    });
    const { ok, status } = response;
    const body = await response.text();
    // Services quote parts of a rejected key.
    const detail = REJECTED_KEY.includes(status) ? 'check AGENTSTATE_EMBEDDINGS_API_KEY' : body;
    if (!ok) throw new EmbeddingsError(`status ${status}: ${detail}`, REJECTED_INPUT.includes(status));
    const data = dataOf(body);
    if (data?.length !== texts.length)
      throw new Error(`its response lacks a vector of 1 to ${LIMITS.vectorDimensions} numbers for each text`);
    return data.sort((a, b) => (a.index ?? 0) - (b.index ?? 0)).map(({ embedding }) => embedding);
  }

  private failureOf(error: Error): EmbeddingsError {
    const { url, apiKey } = this.service;
    // `fetch` has the reason in the cause, which has only a code if several addresses failed.
    const cause = error.cause as NodeJS.ErrnoException | undefined;
    const reason = cause?.message || cause?.code || error.message;
    const safe = (apiKey ? reason.replaceAll(apiKey, '[key]') : reason).replace(/\s+/g, ' ');
    return new EmbeddingsError(
      `the embeddings service at ${url.origin} failed (${beginningOf(safe, MCP_LIMITS.warningBytes / 2)})`,
      error instanceof EmbeddingsError && error.isAboutTexts,
    );
  }
}

function dataOf(body: string): z.infer<typeof RESPONSE>['data'] | undefined {
  try {
    return RESPONSE.parse(JSON.parse(body)).data;
  } catch {
    return undefined;
  }
}
