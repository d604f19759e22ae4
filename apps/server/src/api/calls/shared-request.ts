import {
  type Call,
  type CallOutcome,
  type CommandOutcome,
  type IdempotencyKey,
  StateError,
} from '#contracts';
import type { Engine, ReadOptions, ReadResponse } from '#replication';
import { invalidField, stateErrorOf, STATUS_TABLE } from '../../http/errors';
import { type ApiReply, type ApiRequest, type Pipeline, type ServedRoute, validatorOf } from '../../pipeline';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import { NoParameters, readOptions, type ReadParameters } from '../requests/parameters';
import { rejection } from '../responses/responses';
import { doneOf, writeOptions } from '../writes/engine-writes';
import { versionsOnly } from '../writes/permissions';
import { type CallResponse, splitCalls } from './call-frames';
import { bodyOf, headersOf, inheritedHeaders, readHead, routeNameOf } from './call-head';
import { type CallGroup, CallRequest } from './call-request';

/** The handler of a call, while it waits for the engine. `work` is the id of a get, or a write. */
interface Waiting<Work, Outcome> {
  readonly call: CallRequest;
  readonly work: Work;
  resolve(outcome: Outcome): void;
  reject(error: StateError): void;
}
type Get = Waiting<string, ReadResponse>;
type Write = Waiting<Call, CommandOutcome>;

/** Takes the place of an invalid or denied write. It only decides a retry in which the write has become acceptable. */
const REFUSED: Call = { kind: 'write', operations: [], decided: { kind: 'skipped' } };
/** Ends the handler of a call that did not run. The client never sees this error, but {@link ALONE}. */
const SKIPPED = new StateError('overloaded', 'The call needs a request of its own.');
const ALONE: CallResponse = { head: '{"alone":true}' };
const OPEN_BRACE = 0x7b;

/**
 * Carries each call of a shared request through the pipeline, to the handler of its ordinary route. The handlers wait for
 * each other, so that all gets take one read, and all writes one command.
 */
export class SharedRequest implements CallGroup {
  private readonly waiting = new Map<CallRequest, Waiting<unknown, unknown>>();
  private readonly skipped = new Set<CallRequest>();
  private calls: readonly CallRequest[] = [];
  /** The calls that neither wait for the engine nor have a response. */
  private running = 0;
  private onHalt: () => void = () => undefined;

  constructor(
    readonly request: ApiRequest<unknown, ReadParameters>,
    private readonly reply: ApiReply,
    private readonly engine: Engine,
  ) {}

  async run(pipeline: Pipeline): Promise<readonly CallResponse[]> {
    const { request } = this;
    const routed = this.decode(pipeline);
    const gets = routed.filter(({ method }) => method === 'GET').length;
    if (gets > 0 && gets < routed.length)
      throw invalidField('body', 'must have either only gets or only writes');
    if (gets === 0) validatorOf(NoParameters).read(request.query);
    const options = readOptions(request.access, request.query);
    const idempotency =
      gets > 0 ? undefined : idempotencyKeyOf(request.headers, () => request.body as Buffer);
    if (routed[0]) routed[0].isCounted = true;
    for (const call of routed) void pipeline.run(call, call.route as ServedRoute, call);
    await this.halted();
    let failure: StateError | undefined;
    try {
      if (this.waiting.size > 0) await (gets > 0 ? this.read(options) : this.write(idempotency));
    } catch (error) {
      failure = stateErrorOf(error);
      for (const waiting of this.waiting.values()) this.resume(waiting).reject(failure);
    }
    await this.halted();
    const status = failure && STATUS_TABLE[failure.code].status;
    if (failure) for (const call of routed) call.errorCode = failure.code;
    request.calls = routed
      .filter((call) => !this.skipped.has(call))
      .map((call) => ({ request: call, status: status ?? call.status }));
    if (failure) throw failure;
    return this.calls.map((call) => (this.skipped.has(call) ? ALONE : call.response));
  }

  join<Outcome>(call: CallRequest, work: string | Call): Promise<Outcome> {
    return new Promise((resolve, reject) => {
      this.waiting.set(call, { call, work, resolve, reject });
      this.ended();
    });
  }

  ended(): void {
    if (--this.running === 0) this.onHalt();
  }

  /** Resolves when every call waits for the engine or has its response. */
  private halted(): Promise<void> | undefined {
    return this.running === 0 ? undefined : new Promise((resolve) => (this.onHalt = resolve));
  }

  private resume<One extends { readonly call: CallRequest }>(waiting: One): One {
    this.waiting.delete(waiting.call);
    this.running += 1;
    return waiting;
  }

  /** Returns the calls that have a route. The others have their response. */
  private decode(pipeline: Pipeline): readonly CallRequest[] {
    const { access, body, headers } = this.request;
    const inherited = inheritedHeaders(headers);
    const frames = splitCalls(body as Buffer);
    this.running = frames.length;
    let previous: CallRequest | undefined;
    this.calls = frames.map((frame) => {
      const call = (previous = new CallRequest(this, previous));
      try {
        const head = readHead(frame.head);
        const route = pipeline.routes.get(routeNameOf(head)) as ServedRoute;
        call.bytes = bodyOf(head, frame.body);
        call.headers = headersOf(head, frame.body, inherited);
        call.params = { ns: access.ns, id: head.id ?? undefined };
        call.isMinimal = head.minimal === true;
        call.method = route.method;
        call.route = route;
      } catch (error) {
        pipeline.fail(call, call, error);
      }
      return call;
    });
    return this.calls.filter((call) => !call.sent);
  }

  /**
   * Returns the waiting handler of each call, in the order of the request. The first one is never rate-limited, because
   * the request itself has counted. So one write always reaches the log, where the idempotency record decides about all
   * calls of a retry.
   */
  private inOrder<One extends Get | Write>(): readonly (One | undefined)[] {
    const all = this.calls.map((call) => this.waiting.get(call) as One | undefined);
    (all.find((one) => one !== undefined) as One).call.overLimit = undefined;
    return all;
  }

  private async read(options: ReadOptions): Promise<void> {
    const gets: Get[] = [];
    for (const get of this.inOrder<Get>()) {
      if (get?.call.overLimit) this.resume(get).reject(get.call.overLimit);
      else if (get) gets.push(get);
    }
    const ids = gets.map(({ work }) => work);
    const { outcome, commitSeq } = await this.engine.read(
      { kind: 'objects', ns: this.request.access.ns, ids },
      options,
    );
    if (outcome.kind === 'rejected' && outcome.code !== 'payload_too_large') throw rejection(outcome);
    for (const [at, get] of gets.entries()) {
      const json = outcome.kind === 'page' ? outcome.objects[at] : undefined;
      if (json === undefined) this.skip(get);
      // The response to a call has no ETag, so the version of the object is not needed.
      else
        this.resume(get).resolve({
          outcome: json[0] === OPEN_BRACE ? { kind: 'object', json, commitSeq } : { kind: 'absent' },
          commitSeq,
        });
    }
  }

  private async write(idempotency: IdempotencyKey | undefined): Promise<void> {
    const { ns } = this.request.access;
    const commit = (writes: readonly (Write | undefined)[]): Promise<CommandOutcome> =>
      this.engine.write(
        { kind: 'calls', ns, calls: writes.map(callOf), idempotency },
        writeOptions(this.request.access),
      );
    let writes = this.inOrder<Write>();
    const outcome = await commit(writes).catch((error: unknown) => {
      const isFull = error instanceof StateError && error.code === 'storage_full';
      if (!isFull || !writes.some(onlyDeletes)) throw error;
      // On a nearly full disk, the deletions run without the calls that would add data.
      for (const write of writes) if (write && !onlyDeletes(write)) this.resume(write).reject(error);
      return commit((writes = writes.map((write) => (onlyDeletes(write) ? write : undefined))));
    });
    const { results } = doneOf(this.reply, outcome);
    for (const [at, write] of writes.entries()) {
      const result = results[at];
      if (result?.kind !== 'call') throw new Error('the engine returned no result for a call');
      if (write) this.settle(write, result.outcome);
    }
  }

  private settle(write: Write, outcome: CallOutcome): void {
    if (outcome.kind === 'skipped') return this.skip(write);
    const isMinimal = write.call.isMinimal && outcome.kind === 'done';
    this.resume(write).resolve(
      isMinimal ? { ...outcome, results: versionsOnly(this.request.access.ns, outcome) } : outcome,
    );
  }

  private skip(waiting: Get | Write): void {
    this.skipped.add(waiting.call);
    this.resume(waiting).reject(SKIPPED);
  }
}

/** A write beyond a rate limit stays in the command, because an earlier attempt may have applied it. */
function callOf(write: Write | undefined): Call {
  const error = write?.call.overLimit;
  if (write === undefined || error === undefined) return write?.work ?? REFUSED;
  return {
    ...write.work,
    decided: { kind: 'rejected', code: error.code, detail: error.message, extras: error.extras },
  };
}

function onlyDeletes(write: Write | undefined): boolean {
  return (
    write?.work.kind === 'write' && write.work.operations.every(({ op }) => op === 'delete' || op === 'check')
  );
}
