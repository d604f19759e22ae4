import type { ObjectInput, ObjectOutput } from '#testkit';
import {
  Client,
  type Namespace,
  NotFoundError,
  PreconditionFailedError,
  StorageFullError,
} from '../../../sdks/typescript/client/src';
import type { NodeChoice } from './node-choice';
import type { RecordedHistory } from './recorded-history';

/** Outcome of one operation: its response, `refused` if it had no effect, or `unknown`. */
export type Outcome = { readonly output: ObjectOutput } | 'refused' | 'unknown';

/** Only the paths of the SDK's requests are used; the choice of the test selects the node. */
const ENDPOINT = 'http://127.0.0.1';
const LOST_EVERY = 10;

/**
 * One client of the SDK for several callers, whose calls therefore share requests. It loses the response to every tenth
 * shared write, so the SDK must repeat that request.
 */
export class RecordedSdk {
  /** Shared requests whose results came from an idempotency record. */
  replays = 0;
  private sharedWrites = 0;
  /** Attempts with an unknown outcome. */
  private doubts = 0;
  private readonly stopped = new AbortController();
  private readonly objects: Namespace;

  constructor(
    ns: string,
    private readonly choice: NodeChoice,
    private readonly history: RecordedHistory,
  ) {
    this.objects = new Client(ENDPOINT, {
      token: null,
      shareRequests: true,
      followLeader: false,
      timeoutMs: 2_500,
      retry: { maxRetries: Infinity, baseDelayMs: 10, maxDelayMs: 100 },
      warn: () => undefined,
      fetch: (url, init) => this.fetch((url as string).slice(ENDPOINT.length), init),
    }).namespace(ns);
  }

  /** Ends the calls that are under way, which would otherwise retry until the cluster responds. */
  stop(): void {
    this.stopped.abort();
  }

  async perform(input: ObjectInput): Promise<Outcome> {
    const { doubts } = this;
    try {
      return { output: await this.call(input) };
    } catch (error) {
      if (error instanceof NotFoundError) return { output: { kind: 'absent' } };
      if (error instanceof PreconditionFailedError)
        return { output: { kind: 'precondition_failed', currentCommitSeq: error.currentCommitSeq ?? 0 } };
      if (error instanceof StorageFullError) return doubts === this.doubts ? 'refused' : 'unknown';
      if (!this.stopped.signal.aborted) this.history.addFault(`the SDK failed: ${String(error)}`);
      return 'unknown';
    }
  }

  private async call(input: ObjectInput): Promise<ObjectOutput> {
    const { id } = input;
    const { signal } = this.stopped;
    if (input.op === 'get') {
      const { body, commit_seq: commitSeq } = await this.objects.get(id, { signal });
      return { kind: 'found', value: JSON.stringify(body), commitSeq };
    }
    const options = { signal, ...(input.ifMatch !== undefined && { ifMatch: input.ifMatch }) };
    const { commit_seq: commitSeq } = await (input.op === 'put'
      ? this.objects.put({ id, body: JSON.parse(input.value) as unknown }, options)
      : this.objects.delete(id, options));
    return { kind: 'ok', commitSeq };
  }

  private async fetch(path: string, init: RequestInit | undefined): Promise<Response> {
    const response = await this.choice.send(
      (node) => wholeResponse(node.url + path, init),
      (one) => one !== undefined && one.status < 500,
    );
    if (response === undefined || response.status === 504) this.doubts++;
    if (response === undefined) throw new Error('no response');
    if (!path.endsWith('/calls')) return response;
    const isWrite = new Headers(init?.headers).has('idempotency-key');
    this.history.count(`shared ${isWrite ? 'writes' : 'gets'} ${response.status}`);
    if (response.headers.has('idempotency-replayed')) this.replays++;
    if (!isWrite || !response.ok || this.sharedWrites++ % LOST_EVERY > 0) return response;
    this.doubts++;
    throw new Error('the response was lost');
  }
}

/** Returns `undefined` if the connection fails at any point. */
async function wholeResponse(url: string, init: RequestInit | undefined): Promise<Response | undefined> {
  try {
    const response = await fetch(url, init);
    return new Response(response.status === 204 ? null : await response.arrayBuffer(), response);
  } catch {
    return undefined;
  }
}
