import {
  type ChangeBatch,
  type GroupId,
  matchesPattern,
  type MemberId,
  type NamespacePattern,
} from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { noLeader } from '../../errors';
import type { Replica } from '../../group/replica';
import { PeerKind } from '../../protocol/peer-kinds';
import { GroupNews, newsIn, type NewsPage } from './group-news';
import { LeaderPolls, POLL_AGAIN_MS, POLL_MS } from './leader-polls';
import type { PoolGroups } from './pool-groups';

/** The news of a group are no longer collected after this time without a reader. */
const IDLE_MS = 60_000;

/** For each group, the commit position up to which a worker has the news. */
export type NewsCursor = Readonly<Record<number, number>>;

export interface NewsRequest {
  readonly patterns: readonly NamespacePattern[];
  readonly listener: string;
  readonly cursor: NewsCursor;
  /** The namespaces in which the worker has runs. */
  readonly namespaces: readonly string[];
  readonly waitMs: number;
}

export interface News {
  readonly cursor: NewsCursor;
  /** The objects that the worker must read. */
  readonly objects: readonly { readonly ns: string; readonly id: string }[];
  /** Whether changes before the cursor may be missing. */
  readonly isMissed: boolean;
  /** Those of its namespaces that this region no longer serves. */
  readonly elsewhere: readonly string[];
}

/**
 * Notifies the workers of pools of stops and of the outcomes of waits, in place of two watches for each namespace. A
 * node collects them from its replica of a group, or from the leader if it has no current one.
 */
export class RunNews {
  private readonly groups = new Map<GroupId, GroupNews>();
  /** Each ends its wait if there is something for it. */
  private readonly readers = new Set<() => void>();
  private readonly polls: LeaderPolls<{ readonly afterSeq: number | undefined }, NewsPage>;

  constructor(
    private readonly context: Pick<
      NodeContext,
      'clock' | 'driver' | 'network' | 'forwarding' | 'routing' | 'router'
    >,
    private readonly poolGroups: PoolGroups,
  ) {
    this.polls = new LeaderPolls(context, PeerKind.runNews, (leader, { afterSeq }) =>
      this.pageOf(leader, afterSeq),
    );
  }

  /** Resolves once there is something to report, or at the end of the wait. Rejects if this node gets no news any more. */
  async read(request: NewsRequest, signal: AbortSignal): Promise<News> {
    const { router, routing } = this.context;
    router.refuseWhenDraining();
    let news = { cursor: request.cursor, objects: [], isMissed: false } as Omit<News, 'elsewhere'>;
    let elsewhere: readonly string[] = [];
    let routes: number | undefined;
    await this.until(request.waitMs, signal, () => {
      if (routes !== routing.changes) elsewhere = request.namespaces.filter((ns) => !routing.mayServe(ns));
      routes = routing.changes;
      // The worker must learn of these even if the whole pattern has left.
      if (elsewhere.length === 0) news = this.collect(request, news.cursor);
      const hasNews = news.isMissed || news.objects.length + elsewhere.length > 0;
      if (!hasNews) this.refuseWhenCutOff(request.patterns);
      return hasNews;
    });
    return { ...news, elsewhere };
  }

  serve(from: MemberId, body: Uint8Array): Promise<Uint8Array> {
    return this.polls.serve(from, body);
  }

  applied(replica: Replica, changes: readonly ChangeBatch[]): void {
    const news = this.groups.get(replica.group);
    const [first, last] = [changes[0], changes.at(-1)];
    if (!news || !first || !last) return;
    const afterSeq = news.source === replica ? 0 : first.commitSeq - 1;
    news.source = replica;
    this.append(news, { afterSeq, throughSeq: last.commitSeq, items: newsIn(changes) });
  }

  stateReplaced(replica: Replica): void {
    const news = this.groups.get(replica.group);
    if (news) this.beginAt(news, replica);
  }

  tick(): void {
    const fromMs = this.context.clock.monotonicMs() - IDLE_MS;
    this.wakeReaders();
    for (const [group, { usedMs }] of this.groups) if (usedMs < fromMs) this.groups.delete(group);
  }

  /** Ends the waits, which see that the node is draining. */
  drain(): void {
    this.wakeReaders();
    this.groups.clear();
  }

  private collect({ patterns, listener }: NewsRequest, before: NewsCursor): Omit<News, 'elsewhere'> {
    const cursor: Record<number, number> = {};
    const objects = new Map<string, News['objects'][number]>();
    let isMissed = false;
    for (const group of this.poolGroups.remembered(patterns).keys()) {
      const seq = before[group];
      const page = this.newsOf(group).after(seq);
      const throughSeq = page?.throughSeq ?? seq;
      if (throughSeq !== undefined) cursor[group] = throughSeq;
      if (page && page.afterSeq !== seq) isMissed = true;
      for (const { ns, id, listener: addressee = listener } of page?.items ?? [])
        if (addressee === listener && matchesPattern(ns, patterns) && this.context.routing.mayServe(ns))
          objects.set(`${ns}\n${id}`, { ns, id });
    }
    return { cursor, objects: [...objects.values()], isMissed };
  }

  /** An empty response would keep the worker at this node. */
  private refuseWhenCutOff(patterns: readonly NamespacePattern[]): void {
    if (this.poolGroups.isCutOff(patterns, (group) => this.groups.get(group)?.isFailing === true))
      throw noLeader();
  }

  private async pageOf({ group }: Replica, afterSeq: number | undefined): Promise<NewsPage> {
    this.context.router.refuseWhenDraining();
    const news = this.newsOf(group);
    const page = (): NewsPage => news.after(afterSeq) as NewsPage;
    await this.until(POLL_MS, undefined, () => page().afterSeq !== afterSeq || page().items.length > 0);
    return page();
  }

  private newsOf(group: GroupId): GroupNews {
    const { clock, driver } = this.context;
    const news = this.groups.get(group) ?? new GroupNews();
    this.groups.set(group, news);
    news.usedMs = clock.monotonicMs();
    const replica = driver.get(group);
    if (replica && news.source !== replica) this.beginAt(news, replica);
    if (!news.isTailed && this.needsLeader(group)) void this.tail(group, news);
    return news;
  }

  private beginAt(news: GroupNews, replica: Replica): void {
    news.source = replica;
    news.append({ afterSeq: replica.commitSeq, throughSeq: replica.commitSeq, items: [] });
  }

  private needsLeader(group: GroupId): boolean {
    const replica = this.context.driver.get(group);
    return !replica || (!replica.isLeader && !replica.judgement.isCurrent);
  }

  private async tail(group: GroupId, news: GroupNews): Promise<void> {
    news.isTailed = true;
    while (this.groups.get(group) === news && this.needsLeader(group)) {
      try {
        this.append(news, await this.polls.poll(group, { afterSeq: news.throughSeq }));
        news.isFailing = false;
      } catch {
        news.isFailing = true;
        await new Promise<void>((resolve) => this.context.clock.after(POLL_AGAIN_MS, resolve));
      }
    }
    news.isTailed = false;
    news.isFailing = false;
  }

  private append(news: GroupNews, page: NewsPage): void {
    if (news.append(page)) this.wakeReaders();
  }

  private wakeReaders(): void {
    for (const reader of [...this.readers]) reader();
  }

  /** Calls `isDone` now, after each change and with each tick. Rejects with its error. */
  private until(waitMs: number, signal: AbortSignal | undefined, isDone: () => boolean): Promise<void> {
    const { clock, router } = this.context;
    return new Promise((resolve, reject) => {
      const end = (): void => {
        cancel();
        this.readers.delete(reader);
        signal?.removeEventListener('abort', end);
        resolve();
      };
      const reader = (): void => {
        try {
          if (router.isDraining || isDone() || waitMs === 0 || signal?.aborted) end();
        } catch (error) {
          reject(error instanceof Error ? error : new Error(String(error)));
          end();
        }
      };
      const cancel = clock.after(waitMs, end);
      signal?.addEventListener('abort', end);
      this.readers.add(reader);
      reader();
    });
  }
}
