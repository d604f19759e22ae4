import { type ObjectVersion, type ReadRequest, StateError } from '#contracts';
import { evaluateRead, hasRunIndex, isReadLocked, readFeed, refuseDiscarded } from '#state-machine';
import { moved } from '../errors';
import type { Clock } from '../ports';
import type { ReadOptions, ReadResponse } from '../protocol/reads';
import type { Driver } from './driver';
import type { Replica } from './replica';

const PAGED_READS: ReadonlySet<ReadRequest['kind']> = new Set([
  'list',
  'query',
  'history',
  'timeline',
  'differences',
  'copy',
  'changedStreams',
  'explain',
  'feed',
  'count',
  'matches',
  'namespaces',
  'objects',
  'segments',
  'leases',
  'streamList',
  'commits',
  'runs',
  'runCounts',
  'runTimeline',
]);

/** Whether a read would wait for a follower that can't stay current. The leader must serve it instead. */
export function needsLeader(replica: Replica, { consistency }: Pick<ReadOptions, 'consistency'>): boolean {
  if (replica.judgement.isCurrent || replica.isLeader) return false;
  return consistency.kind === 'linearizable' || (consistency.minSeq ?? 0) > replica.commitSeq;
}

/** Serves a read from a replica on this node, as fresh as required. */
export async function readFrom(
  replica: Replica,
  request: ReadRequest,
  { consistency, timeoutMs, subject }: ReadOptions,
  { clock, driver }: { readonly clock: Clock; readonly driver: Driver },
): Promise<ReadResponse> {
  // The replica may have been removed while the page waited for its turn.
  const refuseMoved = (): void => {
    if (driver.get(replica.group) !== replica || !replica.ownership.mayRead(request.ns)) throw moved();
    // The router repeats the read until the rewind is complete.
    if (isReadLocked(replica.reader, request)) throw moved();
    const needsRunIndex = request.kind === 'runs' || request.kind === 'runCounts';
    if (needsRunIndex && !hasRunIndex(replica.reader)) throw moved();
  };
  const evaluate = (part = request): ReadResponse => {
    refuseMoved();
    return {
      outcome: evaluateRead(replica.reader, part),
      commitSeq: replica.commitSeq,
    };
  };
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  const isPaged = PAGED_READS.has(request.kind);
  if (consistency.kind === 'linearizable') {
    if (!isPaged) return replica.readLinearizable(evaluate, deadlineMs, request.ns);
    await replica.readLinearizable(() => undefined, deadlineMs, request.ns);
  } else if (consistency.minSeq !== undefined) {
    await replica.whenReached(consistency.minSeq, deadlineMs);
    // A replica that was removed in the meantime has no state to read.
    const isHere = driver.get(replica.group) === replica && replica.ownership.mayRead(request.ns);
    const discarded = isHere ? refuseDiscarded(replica.reader, request.ns, consistency.minSeq) : undefined;
    if (discarded) throw new StateError(discarded.code, discarded.detail);
  }
  if (!isPaged) return evaluate();
  const inTurn = <Result>(read: () => Result): Promise<Result> =>
    driver.pageTurns.read({ ns: request.ns, subject }, deadlineMs, read);
  if (request.kind !== 'feed') return readAllParts(request, (part) => inTurn(() => evaluate(part)));
  // A page of a feed has whole commits, however large they are.
  const steps = readFeed(replica.reader, request);
  for (;;) {
    const response = await inTurn(() => {
      refuseMoved();
      const step = steps.next();
      return step.done ? { outcome: step.value, commitSeq: replica.commitSeq } : undefined;
    });
    if (response) return response;
  }
}

type ReadPart = (part: ReadRequest) => Promise<ReadResponse>;

/** Reads everything that a request covers, part by part, so that the node can serve others in between. */
function readAllParts(request: ReadRequest, read: ReadPart): Promise<ReadResponse> {
  if (request.kind === 'count') return countAll(request, read);
  return request.kind === 'matches' ? findAll(request, read) : read(request);
}

async function countAll(
  request: Extract<ReadRequest, { kind: 'count' }>,
  read: ReadPart,
): Promise<ReadResponse> {
  let count = 0;
  let { query } = request;
  for (;;) {
    const response = await read({ ...request, query });
    const { outcome } = response;
    if (outcome.kind !== 'count') return response;
    count += outcome.count;
    if (outcome.nextCursor === undefined) return { ...response, outcome: { kind: 'count', count } };
    query = { ...query, cursor: outcome.nextCursor };
  }
}

async function findAll(
  request: Extract<ReadRequest, { kind: 'matches' }>,
  read: ReadPart,
): Promise<ReadResponse> {
  const { limit, limitBytes } = request;
  const matches: ObjectVersion[] = [];
  let bytes = 0;
  let { query } = request;
  for (;;) {
    const rest = { limit: limit - matches.length, limitBytes: limitBytes - bytes };
    const response = await read({ ...request, ...rest, query });
    const { outcome } = response;
    if (outcome.kind !== 'matches') return response;
    matches.push(...outcome.matches);
    bytes += outcome.bytes;
    const { nextCursor: cursor } = outcome;
    if (cursor === undefined || matches.length >= limit || bytes >= limitBytes)
      return { ...response, outcome: { ...outcome, matches, bytes } };
    query = { ...query, cursor };
  }
}
