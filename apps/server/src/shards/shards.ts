import { fork, type ChildProcess } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { SHARDS_FOLDER, nodeFolders, shardFolder, shardsIn, spreadSnapshots } from '#snapshots';
import { nodeDisk } from '#wal';
import type { ServerConfig } from '../config';
import type { Logger } from '../logging';
import { endAtOnce } from '../process/end-at-once';
import { moveForeignFiles } from './foreign-files';
import { ProcessLink, unavailable, type Port } from './process-link';
import type { ShardCalls } from './shard-calls';
import { START_VARIABLE, shardStartIn, type ShardStart } from './shard-settings';

type CallName = keyof ShardCalls;
type Result<Name extends CallName> = Awaited<ReturnType<ShardCalls[Name]>>;

interface Child {
  readonly process: ChildProcess;
  readonly link: ProcessLink;
  readonly ended: Promise<void>;
  /** `joining`: it has no identity yet, and so no data. `removed`: the cluster no longer needs its data. */
  state: 'joining' | 'starting' | 'serving' | 'removed';
}

/** Probes and scrapes must not wait long for a shard that has stalled. */
const TIMEOUTS_MS: Partial<Record<CallName, number>> = {
  ping: 3_000,
  pingAll: 3_000,
  readiness: 3_000,
  metrics: 3_000,
};
const timeoutOf = (name: CallName): number => TIMEOUTS_MS[name] ?? 60_000;

/**
 * The processes of a node, as seen from one of them. The first shard starts the others, passes connections to them, and
 * relays their calls. They fail together: if any of them ends unexpectedly, so does the node.
 */
export class Shards {
  /** `undefined` in the first shard. */
  readonly start: ShardStart | undefined;
  /** Also true while the last surplus shards hand their data over. */
  readonly areSeveral: boolean;
  /** Take over the connections that the first shard passes to this one. */
  readonly acceptors: Partial<Record<Port, (socket: Socket) => void>> = {};
  private readonly handlers: Partial<ShardCalls> = { ping: () => undefined };
  private readonly first: ProcessLink | undefined;
  private readonly children = new Map<number, Child>();
  private turn = 0;
  private isStopping = false;

  constructor(
    private readonly config: ServerConfig,
    private readonly environment: NodeJS.ProcessEnv,
    private readonly logger: Logger,
  ) {
    this.start = shardStartIn(environment);
    this.areSeveral = config.shards > 1 || shardsIn(config.dataDir).length > 1;
    if (this.start !== undefined) {
      this.first = this.linkTo(process as unknown as ChildProcess);
      process.once('disconnect', endAtOnce);
      if (!process.connected) endAtOnce();
      return;
    }
    this.handle({
      running: () => [
        0,
        ...[...this.children].flatMap(([shard, { state }]) =>
          state === 'starting' || state === 'serving' ? [shard] : [],
        ),
      ],
      pingAll: () => this.pingAll(),
      relay: (shard, name, args) => this.send(shard, name, args),
      report: (shard, state) => this.changed(shard, state),
    });
  }

  /** The number of this shard. */
  get own(): number {
    return this.start?.shard ?? 0;
  }

  /** Whether a shard with data has not opened it yet. */
  get areStarting(): boolean {
    return [...this.children.values()].some(({ state }) => state === 'starting');
  }

  handle(handlers: Partial<ShardCalls>): void {
    Object.assign(this.handlers, handlers);
  }

  call<Name extends CallName>(
    shard: number,
    name: Name,
    ...args: Parameters<ShardCalls[Name]>
  ): Promise<Result<Name>> {
    return this.send(shard, name, args) as Promise<Result<Name>>;
  }

  /** Runs something for each shard that has data, this one included. The first shard's result comes first. */
  async each<Value>(run: (shard: number) => Promise<Value>): Promise<Value[]> {
    return Promise.all((await this.call(0, 'running')).map(run));
  }

  /** Creates the folders of new shards, and gives them their snapshots. The data folder must be locked. */
  async prepareFolders(): Promise<void> {
    const { dataDir, shards } = this.config;
    if (this.own > 0) return;
    for (let shard = 1; shard < shards; shard++) await this.keepSnapshots(shard);
    for (const name of existsSync(this.trash) ? await readdir(this.trash) : [])
      await this.deleteTrashed(name);
    await rm(this.trash, { recursive: true, force: true });
    if (!this.areSeveral) return;
    await nodeFolders.makeFolder(dataDir, SHARDS_FOLDER);
    for (let shard = 1; shard < shards; shard++)
      await nodeFolders.makeFolder(join(dataDir, SHARDS_FOLDER), String(shard));
    await spreadSnapshots(nodeDisk, dataDir, shards);
  }

  /** Starts a process for each folder. Surplus shards run until the others have taken over their replicas. */
  async startOthers(start: Omit<ShardStart, 'shard'>): Promise<void> {
    if (this.own > 0) return;
    for (const shard of shardsIn(this.config.dataDir).slice(1)) {
      const isNew = !existsSync(join(shardFolder(this.config.dataDir, shard), 'node.json'));
      if (isNew && shard >= this.config.shards && !this.hasLog(shard)) await this.deleteFolder(shard);
      else this.spawn({ ...start, shard }, isNew);
    }
  }

  /** Gives a client's connection to the shards in turn. */
  passClient(socket: Socket): void {
    const child = this.children.get(this.turn++ % this.config.shards);
    if (child?.state !== 'serving' || !child.link.pass('api', socket)) this.accept('api', socket);
  }

  passPeer(shard: number, socket: Socket): void {
    if (this.children.get(shard)?.link.pass('peer', socket) !== true) socket.destroy();
  }

  /** Lets the other shards hand their groups over. */
  async leave(): Promise<void> {
    await Promise.allSettled([...this.children.keys()].map((shard) => this.call(shard, 'leave')));
  }

  /** Resolves once the other shards have ended. */
  async stop(): Promise<void> {
    this.isStopping = true;
    await Promise.all([...this.children.keys()].map((shard) => this.end(shard)));
  }

  private async send(shard: number, name: CallName, args: readonly unknown[]): Promise<unknown> {
    if (shard === this.own) {
      const handler = this.handlers[name] as ((...args: readonly unknown[]) => unknown) | undefined;
      if (handler === undefined) throw unavailable();
      return handler(...args);
    }
    if (this.first !== undefined) return this.first.call('relay', [shard, name, args], timeoutOf(name));
    return this.children.get(shard)?.link.call(name, args, timeoutOf(name)) ?? Promise.reject(unavailable());
  }

  private async pingAll(): Promise<void> {
    if (this.isStopping) return;
    const serving = [...this.children].filter(([, { state }]) => state === 'serving');
    await Promise.all(serving.map(([shard]) => this.call(shard, 'ping')));
  }

  private linkTo(other: ChildProcess): ProcessLink {
    return new ProcessLink(
      other,
      {
        onCall: (name, args) => this.send(this.own, name as CallName, args),
        onConnection: (port, socket) => this.accept(port, socket),
      },
      this.config.files.pendingSockets / Math.max(1, this.config.shards - 1),
    );
  }

  private accept(port: Port, socket: Socket): void {
    const acceptor = this.acceptors[port];
    if (acceptor === undefined) socket.destroy();
    else acceptor(socket);
  }

  private spawn(start: ShardStart, isNew: boolean): void {
    const [, program = '', ...args] = process.argv;
    const env = {
      ...this.environment,
      SHARDS: String(this.config.shards),
      [START_VARIABLE]: JSON.stringify(start),
    };
    const forked = fork(program, args, { env, serialization: 'advanced' });
    this.logger.info({ shard: start.shard, pid: forked.pid }, 'started a shard');
    const ended = new Promise<number | string | null>((resolve, reject) => {
      forked.once('exit', (code, signal) => resolve(code ?? signal)).on('error', reject);
    })
      .then((status) => this.exited(start, status))
      .catch((error: unknown) => {
        this.logger.fatal({ err: error, shard: start.shard }, 'a shard failed; exiting');
        process.exit(1);
      });
    const state = isNew ? 'joining' : 'starting';
    this.children.set(start.shard, { process: forked, link: this.linkTo(forked), ended, state });
  }

  private changed(shard: number, state: 'serving' | 'removed'): void {
    const child = this.children.get(shard);
    if (child === undefined || child.state === 'removed') return;
    child.state = state;
    if (state === 'removed') void this.end(shard);
  }

  /** A shard that is still starting can't stop cleanly. Killing it is as safe as any crash. */
  private async end(shard: number): Promise<void> {
    const child = this.children.get(shard);
    await this.call(shard, 'stop').catch(() => child?.process.kill('SIGKILL'));
    await child?.ended;
  }

  private async exited(start: ShardStart, status: number | string | null): Promise<void> {
    const { shard } = start;
    const isRemoved = this.children.get(shard)?.state === 'removed';
    if (!isRemoved && !this.isStopping) throw new Error(`its process ended with ${status}`);
    if (!isRemoved) return;
    await this.deleteFolder(shard);
    this.children.delete(shard);
    this.logger.info({ shard }, 'removed a shard');
    // Its removal began before SHARDS was raised again.
    if (shard < this.config.shards && !this.isStopping) this.spawn(start, true);
  }

  private hasLog(shard: number): boolean {
    return existsSync(join(shardFolder(this.config.dataDir, shard), 'wal'));
  }

  /** Renames first, so that a crash leaves no part of a shard that could be started. */
  private async deleteFolder(shard: number): Promise<void> {
    await mkdir(this.trash, { recursive: true });
    await rename(shardFolder(this.config.dataDir, shard), join(this.trash, String(shard)));
    if (shard < this.config.shards) await this.keepSnapshots(shard);
    await this.deleteTrashed(String(shard));
  }

  private async deleteTrashed(shard: string): Promise<void> {
    if (!/^\d+$/.test(shard)) return;
    const deleted = join(this.trash, shard);
    const folder = await moveForeignFiles(deleted, join(this.config.dataDir, `from-shard-${shard}-`));
    if (folder !== undefined)
      this.logger.warn({ folder }, 'a removed shard had files that no node has written; they were moved');
    await rm(deleted, { recursive: true });
  }

  /** A removed shard that will start again still has the only copy of some parts of the node's snapshots. */
  private async keepSnapshots(shard: number): Promise<void> {
    const { dataDir } = this.config;
    const from = { folder: join(this.trash, String(shard)), name: 'snapshots' };
    if (!existsSync(join(from.folder, from.name))) return;
    await nodeFolders.makeFolder(join(dataDir, SHARDS_FOLDER), String(shard));
    await nodeFolders.move(from, { ...from, folder: shardFolder(dataDir, shard) });
  }

  private get trash(): string {
    return join(this.config.dataDir, SHARDS_FOLDER, 'removed');
  }
}
