import type { NamespacePattern } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { upgradePending } from '../../errors';
import { PERMITS_LEVEL, RUN_INDEX_LEVEL } from '../../protocol/levels';
import { PeerKind } from '../../protocol/peer-kinds';
import type { ReadOptions } from '../../protocol/reads';
import type { ClaimLimits } from '../claims/claim-desk';
import type { ClaimsPart } from '../claims/claims-part';
import { DueWork, type Work, type WorkRequest } from './due-work';
import { LeaderPolls } from './leader-polls';
import { type PoolClaim, type PoolClaimed, PoolClaims } from './pool-claims';
import { PoolGroups } from './pool-groups';
import { RunListing, type RunPage, type RunQuery } from './run-listing';
import { type News, type NewsRequest, RunNews } from './run-news';
import { type RunSummary, summarizeRuns } from './run-summary';

/** Requests for the runs of all namespaces that match some patterns, and that the region of this node may serve. */
export interface PoolOperations {
  /** Starts runs of the namespaces whose turn it is; waits if none is due. Rejects like a claim. */
  claim(request: PoolClaim, limits: ClaimLimits): Promise<PoolClaimed>;
  news(request: NewsRequest, signal: AbortSignal): Promise<News>;
  work(request: WorkRequest, options: ReadOptions): Promise<Work>;
  list(query: RunQuery, options: ReadOptions): Promise<RunPage>;
  summary(patterns: readonly NamespacePattern[], options: ReadOptions): Promise<RunSummary>;
}

export interface PoolsPart extends NodePart {
  readonly operations: PoolOperations;
}

/** Serves and lists runs across namespaces; see docs/adr/0260-pools.md. */
export function poolsPart(context: NodeContext, { operations, offers, due }: ClaimsPart): PoolsPart {
  const groups = new PoolGroups(context);
  const polls = new LeaderPolls(context, PeerKind.runOffers, offers);
  const claims = new PoolClaims(context, { groups, polls, claims: operations });
  const news = new RunNews(context, groups);
  const listing = new RunListing(context, groups);
  const duePolls = new LeaderPolls(context, PeerKind.dueNamespaces, due);
  const work = new DueWork(context, groups, duePolls);
  const whenSupported = async <Result>(
    request: () => Promise<Result>,
    level = RUN_INDEX_LEVEL,
  ): Promise<Result> => {
    if (context.router.commandLevel < level) throw upgradePending();
    return request();
  };
  const drain = (): void => {
    claims.drain();
    news.drain();
  };
  return {
    operations: {
      claim: (request, limits) => whenSupported(() => claims.claim(request, limits)),
      news: (request, signal) => whenSupported(() => news.read(request, signal)),
      work: (request, options) => whenSupported(() => work.read(request, options), PERMITS_LEVEL),
      list: (query, options) => whenSupported(() => listing.list(query, options)),
      summary: (patterns, options) =>
        whenSupported(() => summarizeRuns(context, { patterns, leads: groups.current(patterns) }, options)),
    },
    requests: {
      [PeerKind.runOffers]: (from, body) => polls.serve(from, body),
      [PeerKind.dueNamespaces]: (from, body) => duePolls.serve(from, body),
      [PeerKind.runNews]: (from, body) => news.serve(from, body),
    },
    tick: () => {
      groups.tick();
      claims.tick();
      news.tick();
    },
    drain,
    stop: drain,
    applied: (replica, changes) => news.applied(replica, changes),
    stateReplaced: (replica) => news.stateReplaced(replica),
    leaderChanged: (group) => claims.leaderChanged(group),
    directoryChanged: () => groups.directoryChanged(),
  };
}
