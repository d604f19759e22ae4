import { StateError } from '#contracts';
import { type Access, accessOf, type Authorizer, type CapabilityOperation } from '../../auth';
import type { ApiRequest } from '../../http/exchange';
import type { CallFrame } from './call-frames';
import { type CallEnd, failed } from './call-responses';
import { type CallHead, type CallRoute, readHead, routeOf } from './read-call';

/** A call on its way through the server. */
export interface OpenCall {
  readonly head: CallHead;
  readonly route: CallRoute;
  readonly body: Buffer;
  end: CallEnd | undefined;
}

/** Holds the calls of one request, and checks each as the request hooks check an ordinary request. */
export class SharedRequest {
  readonly access: Access;
  /** The calls with a valid head. */
  readonly calls: OpenCall[] = [];
  private readonly all: Pick<OpenCall, 'end'>[];
  private readonly permitted = new Set<CapabilityOperation>();
  private hasCounted = false;

  constructor(
    readonly request: ApiRequest,
    frames: readonly CallFrame[],
    private readonly authorizer: Authorizer,
  ) {
    this.access = accessOf(request);
    this.all = frames.map((frame) => {
      try {
        const head = readHead(frame.head);
        const call = { head, route: routeOf(head), body: frame.body, end: undefined };
        this.calls.push(call);
        return call;
      } catch (error) {
        return { end: this.failure(error) };
      }
    });
  }

  /** Throws unless the token grants the operation of a call. */
  authorize({ route: { capability } }: OpenCall): void {
    if (this.permitted.has(capability)) return;
    this.authorizer.authorizeCall(this.access, capability);
    this.permitted.add(capability);
  }

  /**
   * Counts a call for the rate limits, and throws if it exceeds one. The request itself has counted as the first call.
   * So one valid write always reaches the log, where the idempotency record decides about all calls of a retry.
   */
  count(): void {
    if (this.hasCounted) this.authorizer.limitCall(this.access);
    this.hasCounted = true;
  }

  /** Returns the response for the error of a call. Any other error fails the request. */
  failure(error: unknown): CallEnd {
    if (error instanceof StateError) return failed(error, this.request.id);
    throw error;
  }

  /** The responses, in the order of the request. */
  ends(): readonly CallEnd[] {
    return this.all.map(({ end }) => {
      if (end === undefined) throw new Error('a call of a shared request has no response');
      return end;
    });
  }
}
