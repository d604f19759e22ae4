import { randomInt } from 'node:crypto';
import { encodeCommand } from '#codec';
import {
  type ClaimRequest,
  type ClientCommand,
  type Command,
  type CommandOutcome,
  type CommitSeq,
  type LogIndex,
  type ReadRequest,
  StateError,
  type Term,
  type WriteCommand,
} from '#contracts';
import {
  type Engine,
  type FollowedStream,
  Forks,
  type NamespacePage,
  type NamespaceQuery,
  type ReadResponse,
  type ReadinessCheck,
} from '#replication';
import { ApplyBatch, evaluateRead, FreeObjects, nextExpiryMs, readApplied } from '#state-machine';
import { MemoryStateStore, sha256 } from '#testkit';
import type { StreamReader, WatchHandle, WatchRequest, WatchSink } from '#watch';
import { readConfig, type ServerConfig } from '../src/config';
import { defaultSettings } from '../src/replication/start-node';
import { MemoryAccess } from './memory-access';
import { MemoryCluster } from './memory-cluster';
import { MemoryNamespaces } from './memory-namespaces';
import { MemorySnapshots } from './memory-snapshots';

/** An engine without a log or peers, for tests of the HTTP layer: the real state machine with an in-memory store. */
export class MemoryEngine implements Engine {
  readonly checks: ReadinessCheck[] = [
    { name: 'storage', ok: true, detail: '' },
    { name: 'nats', ok: true, detail: 'degraded' },
  ];
  readonly instance = '1-memory';
  readonly leaderHint = (): undefined => undefined;
  readonly access = new MemoryAccess();
  readonly cluster = new MemoryCluster();
  readonly namespaces = new MemoryNamespaces();
  readonly snapshots = new MemorySnapshots();
  readonly watchers = new Set<{ request: WatchRequest; sink: WatchSink; drained: number; closed: boolean }>();
  readonly commands: ClientCommand[] = [];
  readonly followers = new Set<{ readonly stream: string | undefined; readonly reader: StreamReader }>();
  /** Set to make the next calls fail. */
  failure: Error | undefined;
  /** Added to the clock, so that tests need not wait for expiry. */
  skippedMs = 0;
  commandLevel = 8;
  isStopped = false;
  waitingClaims = 0;
  readonly store = new MemoryStateStore();
  readonly forks: Forks;

  constructor(config: ServerConfig = readConfig({ DEV_MODE: 'true' })) {
    const random = { below: (bound: number) => randomInt(bound) };
    const { namespaces } = this;
    this.forks = new Forks({ ...defaultSettings(config), router: this, namespaces, random, digest: sha256 });
  }

  write(command: ClientCommand): Promise<CommandOutcome> {
    if (this.failure) return Promise.reject(this.failure);
    this.commands.push(command);
    const outcome = this.run(command.kind === 'write' ? { ...command, withCreatedAt: true } : command);
    return Promise.resolve(outcome);
  }

  /** A claim without a free object waits until its client disconnects. */
  async claim(
    { ns, filter, owner, ttlMs, limit, waitMs, idempotency, provenance }: ClaimRequest,
    { signal }: { readonly signal: AbortSignal },
  ): Promise<CommandOutcome> {
    if (this.failure) throw this.failure;
    this.expire();
    const objects = new FreeObjects(ns, filter);
    const page = objects.page(this.store, undefined, limit);
    if (page.kind === 'rejected') throw new StateError('invalid_request', page.detail, page.extras);
    const candidates = page.ids.flatMap((id) => objects.find(this.store, id) ?? []);
    if (candidates.length === 0 && waitMs > 0) {
      this.waitingClaims++;
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      this.waitingClaims--;
    }
    return this.run({ kind: 'claim', ns, owner, ttlMs, candidates, idempotency, provenance });
  }

  /** Applies a command directly, including commands that clients cannot send. */
  run(command: Command): CommandOutcome {
    const batch = new ApplyBatch(this.store, sha256);
    const index = (batch.appliedIndex + 1) as LogIndex;
    const { outcome, changes } = batch.apply(index, 1 as Term, encodeCommand(command, this.nowMs()));
    this.store.write(batch.finish());
    for (const { streams = [undefined], appends, commitSeq } of changes)
      for (const { stream, reader } of this.followers)
        if ((streams as readonly (string | undefined)[]).includes(stream))
          reader.changed(commitSeq, appends?.get(stream ?? ''));
    return outcome;
  }

  read(request: ReadRequest): Promise<ReadResponse> {
    if (this.failure) return Promise.reject(this.failure);
    this.expire();
    // There is no leader that continues erasures.
    if (request.kind === 'erasure')
      for (let step = 0; step < 5; step++)
        this.run({ ...request, kind: 'erasureStep', limit: 1e3, limitBytes: 1e6 });
    const outcome = evaluateRead(this.store, request);
    return Promise.resolve({ outcome, commitSeq: this.position() });
  }

  async listNamespaces(query: NamespaceQuery): Promise<NamespacePage> {
    const { outcome } = await this.read({ kind: 'namespaces', ns: '', ...query });
    if (outcome.kind !== 'namespaces') throw new Error(`expected namespaces, got ${outcome.kind}`);
    return outcome;
  }

  /** Operations of all writes so far. */
  operations(): readonly WriteCommand['operations'][number][] {
    return this.commands.flatMap((command) => (command.kind === 'write' ? command.operations : []));
  }

  watch(request: WatchRequest, sink: WatchSink): Promise<WatchHandle> {
    if (this.failure) return Promise.reject(this.failure);
    const watcher = { request, sink, drained: 0, closed: false };
    this.watchers.add(watcher);
    const position = this.position();
    sink.write(Buffer.from(`id: ${position}\ndata: {"type":"BOOKMARK","commit_seq":${position}}\n\n`));
    return Promise.resolve({
      drained: () => {
        watcher.drained++;
      },
      finish: (reason) => sink.end(reason),
      close: () => {
        watcher.closed = true;
        this.watchers.delete(watcher);
      },
    });
  }

  followStream({ stream }: FollowedStream, reader: StreamReader): Promise<() => void> {
    const follower = { stream, reader };
    this.followers.add(follower);
    return Promise.resolve(() => this.followers.delete(follower));
  }

  readiness(): readonly ReadinessCheck[] {
    return this.checks;
  }

  handOver(): Promise<void> {
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.isStopped = true;
    for (const { sink } of this.watchers) {
      sink.write(Buffer.from('data: {"type":"END","reason":"draining"}\n\n'));
      sink.end();
    }
    return Promise.resolve();
  }

  private expire(): void {
    const expiryMs = nextExpiryMs(this.store);
    if (expiryMs !== undefined && expiryMs <= this.nowMs()) this.run({ kind: 'expire', limit: 256 });
  }

  private position(): CommitSeq {
    return readApplied(this.store).commitSeq;
  }

  private nowMs(): number {
    return Date.now() + this.skippedMs;
  }
}
