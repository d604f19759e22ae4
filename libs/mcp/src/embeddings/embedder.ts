import { z } from 'zod';
import { isVector, LIMITS } from '#contracts';
import { withDeadline } from '../deadline';
import { MCP_LIMITS } from '../limits';
import { beginningOf, jsonBytes } from '../results';

/** A service with OpenAI's `POST /embeddings`. */
export interface EmbeddingsService {
  /** The URL of that route. */
  readonly url: URL;
  readonly model: string;
  readonly apiKey: string | undefined;
}

export type Vector = readonly number[];

/** Waits before a retry. */
export type Pause = (seconds: number, reason: string) => Promise<void>;

/** A response without vectors. */
interface Refusal {
  readonly status: number;
  /** Whether the texts exceed the input of the model. */
  readonly isTooLong?: boolean;
  readonly retryAfterSeconds?: number;
}

/** The service returned no vectors. The message never contains the API key. */
export class EmbeddingsError extends Error {
  /** Whether the service rejected these texts, so that others may succeed. */
  readonly isAboutTexts: boolean;

  constructor(
    message: string,
    readonly refusal?: Refusal,
  ) {
    super(message);
    this.isAboutTexts =
      refusal !== undefined && (refusal.isTooLong || REJECTED_INPUT.includes(refusal.status));
  }
}

const VECTOR = z.custom<Vector>(
  (value) => isVector(value) && value.length <= LIMITS.vectorDimensions && value.some((one) => one !== 0),
);
const RESPONSE = z.object({ data: z.array(z.object({ index: z.int().optional(), embedding: VECTOR })) });
const REJECTED_INPUT = [400, 413, 422];
const REJECTED_KEY = [401, 403];
/** Cloudflare, which is in front of many services, adds 520 to 524. */
const TRANSIENT = [408, 429, 500, 502, 503, 504, 520, 521, 522, 523, 524, 529];
/** Services share no code for this error. Some report it with status 500, as llama.cpp does. */
const TOO_LONG =
  /too (?:long|large)|context (?:length|size|window)|(?:max|many|than|exceed).{0,40}tokens|input length|maxLength|token count/i;

/**
 * Requests the vectors for one piece of work, such as a call of a tool. All requests share one time limit. With `pause`,
 * it retries transient failures, and each request has that limit.
 */
export class Embedder {
  /** A write that is repeated after a conflict has mostly the same texts. */
  private readonly vectors = new Map<string, Vector>();
  private spentMs = 0;
  private failure: EmbeddingsError | undefined;

  constructor(
    readonly service: EmbeddingsService,
    private readonly signal?: AbortSignal,
    private readonly seconds: number = MCP_LIMITS.embeddingSeconds,
    private readonly pause?: Pause,
  ) {}

  /** Returns a vector for each text. After an {@link EmbeddingsError}, it sends no further request. */
  async vectorsOf(texts: readonly string[]): Promise<readonly Vector[]> {
    const missing = [...new Set(texts)].filter((text) => !this.vectors.has(text));
    while (missing.length > 0) {
      if (this.failure) throw this.failure;
      const group = missing.splice(0, MCP_LIMITS.embeddedTexts);
      try {
        const vectors = await this.fitted(group.map((text) => beginningOf(text, MCP_LIMITS.embeddedBytes)));
        group.forEach((text, at) => this.vectors.set(text, vectors[at]!));
      } catch (error) {
        throw (this.failure = error as EmbeddingsError);
      }
    }
    return texts.map((text) => this.vectors.get(text)!);
  }

  /** A response doesn't name the text that is too long, so this halves the group first, and then that text. */
  private async fitted(texts: readonly string[]): Promise<readonly Vector[]> {
    try {
      return await this.retried(texts);
    } catch (error) {
      if (!(error as EmbeddingsError).refusal?.isTooLong) throw error;
      const half = texts.length >> 1;
      if (half > 0)
        return [...(await this.fitted(texts.slice(0, half))), ...(await this.fitted(texts.slice(half)))];
      const bytes = jsonBytes(texts[0]);
      if (bytes <= MCP_LIMITS.shortenedBytes) throw error;
      return this.fitted([beginningOf(texts[0]!, bytes >> 1)]);
    }
  }

  private async retried(texts: readonly string[]): Promise<readonly Vector[]> {
    for (let retries = 0; ; retries++) {
      const startMs = performance.now();
      const deadline = {
        ms: Math.max(0, this.seconds * 1_000 - (this.pause ? 0 : this.spentMs)),
        message: `no response within ${this.seconds} s`,
      };
      try {
        return await withDeadline(this.signal, deadline, (signal) => this.request(texts, signal));
      } catch (error) {
        const failure = this.failureOf(error as Error);
        const seconds = pauseSecondsOf(failure, retries);
        if (!this.pause || seconds === undefined) throw failure;
        await this.pause(seconds, failure.message);
      } finally {
        this.spentMs += performance.now() - startMs;
      }
    }
  }

  private async request(input: readonly string[], signal: AbortSignal): Promise<readonly Vector[]> {
    const { url, model, apiKey } = this.service;
    const response = await fetch(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...(apiKey && { authorization: `Bearer ${apiKey}` }) },
      body: JSON.stringify({ model, input, encoding_format: 'float' }),
      signal,
    });
    const { ok, status, headers } = response;
    const body = await response.text();
    // Services quote parts of a rejected key.
    const detail = REJECTED_KEY.includes(status) ? 'check AGENTSTATE_EMBEDDINGS_API_KEY' : body;
    if (!ok) {
      const isTooLong = status === 413 || ([400, 422, 500].includes(status) && TOO_LONG.test(body));
      const retryAfterSeconds = retryAfterOf(headers);
      const wait = retryAfterSeconds ? `, Retry-After ${retryAfterSeconds} s` : '';
      throw new EmbeddingsError(`status ${status}${wait}: ${detail}`, {
        status,
        isTooLong,
        retryAfterSeconds,
      });
    }
    const data = dataOf(body);
    if (data?.length !== input.length)
      throw new EmbeddingsError(
        `its response lacks a vector of 1 to ${LIMITS.vectorDimensions} numbers for each text`,
        { status },
      );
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
      error instanceof EmbeddingsError ? error.refusal : undefined,
    );
  }
}

/** Returns `undefined` if the request must not be retried. */
function pauseSecondsOf({ refusal, isAboutTexts }: EmbeddingsError, retries: number): number | undefined {
  if (!refusal || isAboutTexts || !TRANSIENT.includes(refusal.status)) return undefined;
  const seconds = refusal.retryAfterSeconds ?? 2 ** retries;
  return retries < MCP_LIMITS.embeddingRetries && seconds <= MCP_LIMITS.retryAfterSeconds
    ? seconds
    : undefined;
}

/** `Retry-After` has seconds or a date by the clock of the service (RFC 9110, section 10.2.3). */
function retryAfterOf(headers: Headers): number | undefined {
  const header = headers.get('retry-after') ?? '';
  const untilMs = Date.parse(header) - Date.parse(headers.get('date') ?? '');
  const seconds = /^-?[\d.]+$/.test(header) ? Number(header) : untilMs / 1_000;
  return Number.isNaN(seconds) ? undefined : Math.max(0, Math.ceil(seconds));
}

function dataOf(body: string): z.infer<typeof RESPONSE>['data'] | undefined {
  try {
    return RESPONSE.parse(JSON.parse(body)).data;
  } catch {
    return undefined;
  }
}
