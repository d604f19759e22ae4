import { type ChangeBatch, commitSeq, type CommitSeq, META_GROUP, type Operation } from '#contracts';
import type { StateReader } from '#state-machine';
import { type Directory, rows } from '../../cluster/directory';
import { META_NAMESPACES, parseStored } from '../../cluster/documents';
import type { MetaWriter } from '../../cluster/meta-writer';
import type { TrustedClock } from '../../cluster/trusted-clock';
import { upgradePending } from '../../errors';
import type { Driver } from '../../group/driver';
import type { Jobs } from '../../jobs/jobs';
import { ACCESS_LEVEL } from '../../protocol/levels';
import type { AccessDocuments } from './access-operations';

/** Leaves time to notice that the clock of a peer has stepped back. */
const REMOVAL_DELAY_MS = 60_000;
const REMOVALS_PER_WRITE = 100;

const putOf = (id: string, body: object) =>
  ({ op: 'put', id, type: 'object', bodyJson: JSON.stringify(body), tags: {}, parents: [] }) as const;

/** Stores access documents in the meta group, which has a replica on every node. */
export class ReplicatedAccessDocuments implements AccessDocuments {
  readonly all = new Map<string, object>();
  private readonly settingsListeners: (() => void)[] = [];
  private readonly listeners: (() => void)[] = [];
  private readonly ending = new Map<string, { endMs: number; ifMatch: CommitSeq; hasTtl: boolean }>();

  constructor(
    private readonly parts: {
      readonly driver: Driver;
      readonly directory: Directory;
      readonly writer: MetaWriter;
      readonly time: TrustedClock;
      readonly jobs: Jobs;
    },
  ) {
    parts.jobs.add({
      name: 'access_expiry',
      holds: () => parts.writer.leads,
      isDue: () => this.ending.size > 0,
      work: () => this.removeEnded(),
    });
  }

  get hasCaughtUp(): boolean {
    return this.parts.driver.get(META_GROUP)?.hasCaughtUp === true;
  }

  refreshed(): Promise<void> {
    return this.parts.writer.refreshed();
  }

  put(...[id, body, options]: Parameters<AccessDocuments['put']>): Promise<void> {
    return this.write({ ...putOf(id, body), ...options });
  }

  delete(id: string): Promise<void> {
    return this.write({ op: 'delete', id });
  }

  onChange(listener: () => void): void {
    this.listeners.push(listener);
  }

  onSettingsChange(listener: () => void): void {
    this.settingsListeners.push(listener);
  }

  /** Applies changes of the meta group. Without them, reads all documents again. */
  follow(reader: StateReader, changes?: readonly ChangeBatch[]): void {
    if (changes?.some(({ ns }) => ns === META_NAMESPACES.namespaces) ?? true)
      for (const listener of this.settingsListeners) listener();
    const events = changes?.flatMap((batch) => (batch.ns === META_NAMESPACES.access ? batch.events : []));
    if (events?.length === 0) return;
    if (events === undefined) {
      this.all.clear();
      this.ending.clear();
      for (const stored of rows(reader, META_NAMESPACES.access)) this.take(stored);
    }
    for (const { id, object } of events ?? []) {
      this.ending.delete(id);
      if (object === undefined) this.all.delete(id);
      else this.take(parseStored(object));
    }
    for (const listener of this.listeners) listener();
  }

  /** Also removes the time to live that earlier releases gave such documents: it depends on the log's time alone. */
  private async removeEnded(): Promise<void> {
    const passedMs = this.parts.time.earliestMs() - REMOVAL_DELAY_MS;
    const operations: Operation[] = [];
    for (const [id, { endMs, ifMatch, hasTtl }] of this.ending) {
      if (endMs <= passedMs) operations.push({ op: 'delete', id, ifMatch });
      else if (hasTtl) operations.push({ ifMatch, ...putOf(id, this.all.get(id)!) });
      if (operations.length === REMOVALS_PER_WRITE) break;
    }
    if (operations.length > 0) await this.write(...operations);
  }

  private take({ id, body, commit_seq, expires_at }: ReturnType<typeof parseStored>): void {
    this.all.set(id, body);
    const end = body['expires_at'];
    if (typeof end === 'string')
      this.ending.set(id, {
        endMs: Date.parse(end),
        ifMatch: commitSeq(commit_seq),
        hasTtl: Boolean(expires_at),
      });
  }

  private async write(...operations: Operation[]): Promise<void> {
    const { directory, writer } = this.parts;
    if (directory.commandLevel < ACCESS_LEVEL) throw upgradePending();
    await writer.write({ kind: 'write', ns: META_NAMESPACES.access, operations });
    await writer.refreshed();
  }
}
