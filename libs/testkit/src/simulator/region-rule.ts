import { META_GROUP, type GroupId, type MemberId } from '#contracts';
import {
  DEFAULT_GROUP,
  PeerKind,
  nodeOf,
  readRaftFrame,
  type LogWrite,
  type ReplicaStatus,
} from '#replication';
import { SimulationFailure } from './failure';
import type { SimHost } from './sim-host';

const FIRST_KEY = new Uint8Array([0]);
const AFTER_LAST_KEY = new Uint8Array([0xff]);

/**
 * Checks region pins. Data of a pinned group is never sent to a node outside its regions, nor written to a log there.
 * Bytes that are marked as pinned never appear in a message to or from a node of another region, whatever the kind of
 * the message.
 */
export class RegionRule {
  /** The regions of each group, as its document lists them; `undefined` for any region. They never change. */
  private readonly regions = new Map<GroupId, readonly string[] | undefined>();
  private readonly marks = new Map<string, { readonly bytes: Buffer; readonly regions: readonly string[] }>();
  private readonly checked = new WeakSet<object>();

  constructor(private readonly hosts: ReadonlyMap<MemberId, SimHost>) {}

  /** From now on, these bytes may only be in these regions. */
  keepInside(mark: string, regions: readonly string[]): void {
    this.marks.set(mark, { bytes: Buffer.from(mark), regions });
  }

  groups(): readonly GroupId[] {
    return [...new Set([META_GROUP, DEFAULT_GROUP, ...this.regions.keys()])];
  }

  /** Checks a message, a request or a response between two nodes. */
  onBytes(from: MemberId, to: MemberId, body: Uint8Array, kind?: number): void {
    if (kind === PeerKind.raft) {
      for (const { group } of readRaftFrame(body)) {
        for (const member of [from, to]) {
          if (!this.mayHold(group, member))
            fail(
              `node ${from} sent a message of the pinned group ${group} to node ${to}, outside its regions`,
            );
        }
      }
    }
    for (const [mark, { bytes, regions }] of this.marks) {
      const isInside = [from, to].every((member) => regions.includes(this.regionOf(member)));
      if (!isInside && Buffer.from(body.buffer, body.byteOffset, body.length).includes(bytes))
        fail(`node ${from} sent ${mark} to node ${to}, but it is pinned to ${regions.join(' ')}`);
    }
  }

  onAppend({ member }: SimHost, writes: readonly LogWrite[]): void {
    for (const { group, entries } of writes) {
      if (entries.length > 0 && !this.mayHold(group, member))
        fail(`node ${member} appended an entry of the pinned group ${group}, outside its regions`);
    }
  }

  /** Called after each event on a node. */
  afterEvent(host: SimHost, statuses: readonly ReplicaStatus[]): void {
    for (const document of host.node?.directory.groups.values() ?? []) {
      if (this.checked.has(document)) continue;
      this.checked.add(document);
      const { group, regions, voters } = document;
      if (!this.regions.has(group)) this.regions.set(group, regions);
      const nodes = voters.map((member) => nodeOf(host.node?.directory.nodes.get(member)?.name ?? ''));
      if (new Set(nodes).size < nodes.length) fail(`group ${group} is planned with two voters on one node`);
    }
    for (const { group, applied } of statuses) {
      if (applied > 0 && !this.mayHold(group, host.member))
        fail(`node ${host.member} has state of the pinned group ${group}, outside its regions`);
    }
  }

  /** Searches all files and open state stores of a machine. Returns where the mark is, or `undefined`. */
  search(host: SimHost, mark: string): string | undefined {
    const bytes = Buffer.from(mark);
    // Only an operator deletes a corrupt log; see docs/explanation/regions.md.
    const files = host.disk.files().filter((path) => !path.includes('/quarantine-'));
    const file = files.find((path) => Buffer.from(host.disk.contents(path)).includes(bytes));
    if (file !== undefined) return file;
    for (const [group, store] of host.openStores) {
      for (const [key, value] of store.scan({ gte: FIRST_KEY, lt: AFTER_LAST_KEY })) {
        if (Buffer.from(key).includes(bytes) || Buffer.from(value).includes(bytes))
          return `a row of group ${group}`;
      }
    }
    return undefined;
  }

  /** Checks that no machine has bytes that are pinned to other regions. */
  checkDisks(): void {
    for (const [mark, { regions }] of this.marks) this.checkOutside(mark, regions, [...this.hosts.values()]);
  }

  /** Like {@link checkDisks}, for one mark and those of `hosts` that still run. */
  checkOutside(mark: string, regions: readonly string[], hosts: readonly SimHost[]): void {
    for (const host of hosts) {
      if (regions.includes(host.region) || host.quarantined !== undefined) continue;
      const where = this.search(host, mark);
      if (where !== undefined)
        fail(
          `${mark} is on node ${host.member} in region ${host.region} (${where}), but it is pinned to ${regions.join(' ')}`,
        );
    }
  }

  private mayHold(group: GroupId, member: MemberId): boolean {
    return this.regions.get(group)?.includes(this.regionOf(member)) ?? true;
  }

  private regionOf(member: MemberId): string {
    return this.hosts.get(member)?.region ?? '';
  }
}

function fail(what: string): never {
  throw new SimulationFailure(what);
}
