import { type CommitSeq, COPIES_LEVEL, type ReadOutcome, type ReadRequest } from '#contracts';
import {
  BULK_LEVEL,
  FIRST_LEVEL,
  FORKS_LEVEL,
  HISTORY_LEVEL,
  LISTINGS_LEVEL,
  RUN_INDEX_LEVEL,
  STREAMS_LEVEL,
  TIMELINES_LEVEL,
} from './levels';

/** The freshness that a read requires. */
export type Consistency =
  | { readonly kind: 'linearizable' }
  /** From the local replica at once, or once it has applied `minSeq`. */
  | { readonly kind: 'stale'; readonly minSeq?: CommitSeq };

export interface ReadResponse {
  readonly outcome: ReadOutcome;
  /** Commit position of the replica that served the read. */
  readonly commitSeq: CommitSeq;
}

/** The command level from which on nodes support a request, without ignoring a part of it. */
export function levelOfRead(request: ReadRequest): number {
  switch (request.kind) {
    case 'changedStreams':
      return COPIES_LEVEL;
    case 'erasure':
      return HISTORY_LEVEL;
    case 'leases':
    case 'streamList':
    case 'commits':
      return LISTINGS_LEVEL;
    case 'feed':
    case 'stream':
    case 'streams':
      return STREAMS_LEVEL;
    case 'copy':
    case 'differences':
    case 'forks':
    case 'timeline':
      return FORKS_LEVEL;
    case 'list':
      return request.at ? FORKS_LEVEL : FIRST_LEVEL;
    case 'query':
      if (request.at) return FORKS_LEVEL;
      return request.order === '-id' || request.ids !== undefined ? BULK_LEVEL : FIRST_LEVEL;
    case 'count':
    case 'matches':
    case 'namespaces':
    case 'objects':
    case 'segments':
      return BULK_LEVEL;
    case 'runs':
    case 'runCounts':
      return RUN_INDEX_LEVEL;
    case 'runTimeline':
      return TIMELINES_LEVEL;
    default:
      return FIRST_LEVEL;
  }
}

export interface RequestOptions {
  readonly timeoutMs: number;
  /** The subject of the client's token. Under load, the subjects of a namespace get equal shares. */
  readonly subject?: string | undefined;
}

export interface ReadOptions extends RequestOptions {
  readonly consistency: Consistency;
}
