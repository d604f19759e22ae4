import { hash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { Inject, Injectable } from '@nestjs/common';
import type { FastifyReply } from 'fastify';
import { commitSeq, StateError } from '#contracts';
import type { Engine } from '#replication';
import { CLOCK_SKEW_SECONDS } from '#tokens';
import type { WatchFilter, WatchHandle, WatchRequest } from '#watch';
import { type Access, Authorizer } from '../../auth';
import { invalidField } from '../../http/errors';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { liveFilter } from '../query/live-filter';
import { EventStream } from '../responses/event-stream';
import { CombinedStream, decodePositions } from './combined-stream';
import {
  checkWatches,
  type CombinedWatchDto,
  type CombinedWatchesDto,
  type StartParameters,
} from './watch.dto';

/** Connects watchers' HTTP responses to engine streams, including backpressure and disconnects. */
@Injectable()
export class WatchService {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly authorizer: Authorizer,
  ) {}

  /** Resolves once the stream is open. */
  async watch(
    filter: WatchFilter,
    start: StartParameters,
    request: HttpRequest,
    reply: FastifyReply,
  ): Promise<void> {
    const watch = watchRequest(filter, start, request.headers, request.access);
    const stream = new EventStream(reply);
    if (request.method === 'HEAD') return stream.end();
    let handle: WatchHandle | undefined = undefined;
    // The engine may write before the promise resolves, and the client may disconnect in the meantime.
    stream.listen(
      () => handle?.drained(),
      () => handle?.close(),
    );
    const revoked = this.authorizer.whileAuthorized(reply.request);
    handle = await this.engine.watch(watch, stream);
    if (stream.isDisconnected) return handle.close();
    stream.open();
    finishWhen(revoked, handle);
    // Reports a drain that happened before the handle existed.
    if (!stream.needsDrain) handle.drained();
  }

  /** Opens all watches or none. Errors name the watch that caused them. */
  async watchMany(body: CombinedWatchesDto, request: HttpRequest, reply: FastifyReply): Promise<void> {
    checkWatches(body);
    const { watches } = body;
    const digest = digestOf(watches);
    const resumed = resumedPositions(request.headers, digest, watches.length);
    const access = request.access;
    // Each namespace counts once for its limits, because a client can only open all watches together.
    const authorized = new Set<string>();
    const requests = watches.map((watch, index) => {
      if (!authorized.has(watch.ns))
        located(index, () => this.authorizer.authorizeNamespace(watch.ns, access));
      authorized.add(watch.ns);
      return combinedRequest(watch, resumed[index], access);
    });
    const revoked = this.authorizer.whileAuthorized(reply.request, { namespaces: [...authorized] });
    const stream = new CombinedStream(
      new EventStream(reply),
      digest,
      requests.map(({ from }) => (from === undefined ? undefined : from - 1)),
    );
    try {
      await Promise.all(
        requests.map(async (watch, index) => {
          const sink = stream.sink(index, watches[index]!.name);
          const handle = await this.engine.watch(watch, sink).catch((error: unknown) => {
            throw locate(error, index);
          });
          stream.opened(index, handle);
        }),
      );
    } catch (error) {
      stream.close();
      throw error;
    }
    stream.start();
    finishWhen(revoked, stream);
  }
}

function finishWhen(revoked: AbortSignal, watch: Pick<WatchHandle, 'finish'>): void {
  if (revoked.aborted) watch.finish('token_revoked');
  else revoked.addEventListener('abort', () => watch.finish('token_revoked'));
}

/**
 * Converts a watch request for the engine. `Last-Event-ID` takes precedence over the start parameters, because a
 * browser's EventSource reconnects with the header and an unchanged URL.
 */
function watchRequest(
  filter: WatchFilter,
  { from_commit: fromCommit, initial }: StartParameters,
  headers: IncomingHttpHeaders,
  access: Access,
): WatchRequest {
  if (typeof fromCommit === 'number' && initial)
    throw invalidField('initial', 'cannot be combined with from_commit');
  const resumedAfter = lastEventId(headers['last-event-id']);
  const from = resumedAfter === undefined ? (fromCommit ?? undefined) : resumedAfter + 1;
  return {
    ns: access.ns,
    filter,
    from: from === undefined ? undefined : commitSeq(Math.max(1, from)),
    initial: initial === true && resumedAfter === undefined,
    ...ownerOf(access),
  };
}

function combinedRequest(
  { ns, filter, after, initial }: CombinedWatchDto,
  resumedAfter: number | undefined,
  access: Access,
): WatchRequest {
  const position = resumedAfter ?? after ?? undefined;
  return {
    ns,
    filter: liveFilter(ns, filter ?? {}),
    from: position === undefined ? undefined : commitSeq(position + 1),
    initial: initial === true && position === undefined,
    ...ownerOf(access),
  };
}

export function ownerOf({ capability }: Access): Pick<WatchRequest, 'expiresAtMs' | 'owner'> {
  if (capability === undefined) return {};
  return { expiresAtMs: endOf(capability.expiresAtSeconds, Date.now()), owner: capability.owner };
}

/**
 * Returns the time at which the stream ends, normally the expiry of its token. A token accepted after its expiry,
 * within the tolerated clock skew, stays valid until the end of the skew.
 */
function endOf(expiresAtSeconds: number, nowMs: number): number {
  const skewSeconds = nowMs < expiresAtSeconds * 1_000 ? 0 : CLOCK_SKEW_SECONDS;
  return (expiresAtSeconds + skewSeconds) * 1_000;
}

function lastEventId(header: string | string[] | undefined): number | undefined {
  if (header === undefined || header === '') return undefined;
  const value = typeof header === 'string' && /^\d{1,16}$/.test(header) ? Number(header) : NaN;
  if (value < Number.MAX_SAFE_INTEGER) return value;
  throw invalidField('last-event-id', 'must be the id of an event of this stream');
}

const DIGEST_CHARACTERS = 8;

/** Identifies the watches of a connection, so that an event id can't resume others. */
function digestOf(watches: readonly CombinedWatchDto[]): string {
  const text = JSON.stringify(watches.map(({ name, ns, filter }) => [name, ns, filter ?? {}]));
  return hash('sha256', text, 'hex').slice(0, DIGEST_CHARACTERS);
}

function resumedPositions(
  headers: IncomingHttpHeaders,
  digest: string,
  count: number,
): readonly (number | undefined)[] {
  const header = headers['last-event-id'];
  if (header === undefined || header === '') return [];
  const positions = decodePositions(String(header), digest, count);
  if (positions === undefined)
    throw invalidField('last-event-id', 'must be the id of an event of a stream with the same watches');
  return positions;
}

function located(index: number, run: () => void): void {
  try {
    run();
  } catch (error) {
    throw locate(error, index);
  }
}

/** Names the watch that caused an error, so that a client can continue with the others. */
function locate(error: unknown, index: number): unknown {
  if (!(error instanceof StateError)) return error;
  const errors = [{ field: `watches[${index}]`, reason: error.message }];
  return new StateError(error.code, `watches[${index}]: ${error.message}`, { ...error.extras, errors });
}
