import {
  nextWithTriggers,
  signalTriggers,
  type StoredRow,
  type TriggerSignals,
  type WriteSet,
} from '#state-machine';
import type { StateFollower } from '../../group/applied-state';
import type { Replica } from '../../group/replica';
import type { Pass } from '../../jobs/pass';
import type { Clock } from '../../ports';
import { TenantTriggers } from './tenant-triggers';

/** The namespaces that are found or served in one turn. */
const STEP_TENANTS = 32;

/**
 * Fires the triggers of a group, while a replica leads it; see docs/adr/0285-messages-and-triggers.md. It has an entry for each
 * namespace with an active trigger, which it finds in the index and then keeps current by following the writes. So an idle
 * trigger costs nothing. Everything here is derived from the state: a command that is outdated or repeated has no effect.
 */
export class TriggerDesk implements StateFollower {
  private readonly tenants = new Map<number, TenantTriggers>();
  /** The namespaces that may have work now, in the order of their turns. */
  private readonly due = new Set<TenantTriggers>();
  /** No other namespace has work before this time of the log. */
  private nextMs = Infinity;
  /** The last namespace that was found in the index; `undefined` once all are. */
  private foundThrough: number | undefined = 0;
  /** The changes of the current batch, in the namespaces that have a filter. */
  private readonly newChanges = new Map<TenantTriggers, StoredRow[]>();
  private isLost = false;
  private readonly term: number;
  readonly close: () => void;

  private readonly signals: TriggerSignals = {
    indexed: (trigger) => {
      const tenant = this.tenantOf(trigger.ns);
      if (trigger.kind === 'schedule') tenant.schedules.add(trigger);
      else tenant.filters.noteRewrite();
      this.due.add(tenant);
    },
    rewritten: (ns) => this.touch(ns)?.filters.noteRewrite(),
    changed: (ns, row) => {
      const tenant = this.tenants.get(ns);
      if (!tenant || tenant.filters.isEmpty) return;
      const rows = this.newChanges.get(tenant) ?? [];
      rows.push(row);
      this.newChanges.set(tenant, rows);
    },
  };

  constructor(
    private readonly replica: Replica,
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly onDue: () => void,
  ) {
    this.term = replica.term;
    this.findTenants();
    this.close = replica.follow(this);
  }

  get isCurrent(): boolean {
    return !this.isLost && this.replica.isReadyLeader && this.replica.term === this.term;
  }

  get isDue(): boolean {
    if (this.foundThrough !== undefined || this.due.size > 0) return true;
    return this.nextMs < Infinity && this.nextMs <= this.replica.time.nowMs();
  }

  /** The earliest time at which a schedule fires or a throttled trigger continues. Reads all namespaces. */
  get nextFiringMs(): number {
    let nextMs = Infinity;
    for (const { schedules, filters } of this.tenants.values())
      for (const dueMs of [schedules.dueMs, filters.nextRetryMs])
        if (dueMs > this.replica.time.nowMs()) nextMs = Math.min(nextMs, dueMs);
    return nextMs;
  }

  wrote(writes: WriteSet): void {
    signalTriggers(writes, this.signals);
    for (const [tenant, rows] of this.newChanges) {
      tenant.filters.noteChanges(rows);
      if (tenant.filters.dueMs === 0) this.due.add(tenant);
    }
    this.newChanges.clear();
    if (this.due.size > 0) this.onDue();
  }

  lost(): void {
    this.isLost = true;
  }

  /** Lets the namespaces that pause try again at once. */
  resume(): void {
    for (const tenant of this.tenants.values()) {
      tenant.pausedUntilMs = 0;
      this.due.add(tenant);
    }
  }

  /** Gives the next namespaces a turn. */
  async step(pass: Pass): Promise<void> {
    this.findTenants();
    const nowMs = this.replica.time.nowMs();
    if (this.nextMs <= nowMs) this.collectDue(nowMs);
    const served: TenantTriggers[] = [];
    for (const tenant of this.due) {
      if (served.length === STEP_TENANTS) break;
      this.due.delete(tenant);
      if (tenant.dueMs <= nowMs) served.push(tenant);
      else this.file(tenant, nowMs);
    }
    await Promise.all(served.map((tenant) => this.serve(tenant, pass)));
  }

  private async serve(tenant: TenantTriggers, pass: Pass): Promise<void> {
    const exists = await tenant.step(pass);
    if (exists && !tenant.isEmpty) return this.file(tenant, this.replica.time.nowMs());
    this.tenants.delete(tenant.number);
    this.due.delete(tenant);
  }

  private file(tenant: TenantTriggers, nowMs: number): void {
    if (tenant.dueMs <= nowMs) this.due.add(tenant);
    else this.nextMs = Math.min(this.nextMs, tenant.dueMs);
  }

  private collectDue(nowMs: number): void {
    this.nextMs = Infinity;
    for (const tenant of this.tenants.values()) this.file(tenant, nowMs);
  }

  private findTenants(): void {
    for (let count = 0; count < STEP_TENANTS && this.foundThrough !== undefined; count++) {
      this.foundThrough = nextWithTriggers(this.replica.reader, this.foundThrough);
      if (this.foundThrough !== undefined) this.due.add(this.tenantOf(this.foundThrough));
    }
  }

  private touch(ns: number): TenantTriggers | undefined {
    const tenant = this.tenants.get(ns);
    if (tenant) this.due.add(tenant);
    return tenant;
  }

  private tenantOf(ns: number): TenantTriggers {
    const tenant = this.tenants.get(ns) ?? new TenantTriggers(this.replica, ns, this.clock);
    this.tenants.set(ns, tenant);
    return tenant;
  }
}
