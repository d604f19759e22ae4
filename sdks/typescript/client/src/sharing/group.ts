import { reasonOf } from '../transport/waiting.js';
import type { CallResult, EncodedCall } from './format.js';

export interface Call extends EncodedCall {
  readonly minSeq: number | undefined;
  readonly signal: AbortSignal | undefined;
}

/**
 * The result of a call in a shared request. Otherwise the caller sends its ordinary request; given a function, it calls
 * that when the request has ended.
 */
export type Outcome = CallResult | (() => void) | undefined;

interface Member {
  readonly call: Call;
  readonly resolve: (outcome: Outcome) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * The calls of one request. An aborted call fails at once. It leaves the group only before the request is sent, because
 * each retry must have the same content.
 */
export class Group {
  /** The characters of its calls. */
  length = 0;
  private members: Member[] = [];
  private readonly listeners = new Map<AbortSignal, () => void>();
  private controller: AbortController | undefined;

  get size(): number {
    return this.members.length;
  }

  add(call: Call): Promise<Outcome> {
    const { signal } = call;
    this.length += call.head.length + call.line.length;
    if (signal !== undefined && !this.listeners.has(signal)) {
      const listener = (): void => this.abort(signal);
      this.listeners.set(signal, listener);
      signal.addEventListener('abort', listener);
    }
    return new Promise((resolve, reject) => this.members.push({ call, resolve, reject }));
  }

  /** Returns the calls that are not aborted, and a signal that is aborted once all of them are. */
  seal(): { readonly calls: readonly Call[]; readonly signal: AbortSignal | undefined } {
    if (this.listeners.size > 0) this.members = this.members.filter(({ call }) => !call.signal?.aborted);
    const calls = this.members.map(({ call }) => call);
    if (calls.length > 1 && calls.every(({ signal }) => signal !== undefined))
      this.controller = new AbortController();
    return { calls, signal: this.controller?.signal };
  }

  resolve(outcomes: readonly Outcome[]): void {
    this.stopListening();
    this.members.forEach(({ resolve }, at) => resolve(outcomes[at]));
  }

  reject(error: unknown): void {
    this.stopListening();
    for (const { reject } of this.members) reject(error);
  }

  private abort(signal: AbortSignal): void {
    for (const { call, reject } of this.members) if (call.signal === signal) reject(reasonOf(signal));
    if (this.members.every(({ call }) => call.signal?.aborted)) this.controller?.abort();
  }

  private stopListening(): void {
    for (const [signal, listener] of this.listeners) signal.removeEventListener('abort', listener);
  }
}
