// The changes of all namespaces of a pattern. One request waits for the names of changed objects, and the worker reads
// those of its own runs; see docs/reference/run-workers.md.
import type { StoredObject } from '../../objects.js';
import { isTransient } from '../../transport/sender.js';
import { backoffMs, wait } from '../../transport/waiting.js';
import { OUTAGE_DELAYS } from '../../work.js';
import {
  type ChangeSource,
  type ChangeSourceParts,
  keyOfResult,
  outcomesFor,
  outcomesOf,
  STOPS,
  turnsFor,
} from './changes.js';
import type { PoolLimits } from '../protocol/request-limit.js';
import type { ChangedObject, RunRoutes } from '../protocol/routes.js';
import { drain, type Tenant } from './tenants.js';
import type { Turn } from './turn.js';

/** The most namespaces that the server accepts in a request. */
const REQUEST_NAMESPACES = 1_000;
/** Further news during one claim count as missed. */
const KEPT_OBJECTS = 4_096;
const PAGE_OBJECTS = 1_000;

const belongsTo = (id: string, { claimed }: Turn): boolean =>
  id === `runs/run/${claimed.run.id}` || keyOfResult(id) === claimed.key;

/** The source of changes for the worker of a pool. */
export class PoolNews implements ChangeSource {
  /** The first response has `missed`, so it covers the runs that were claimed before it. */
  readonly isReady = true;
  private cursor: string | undefined;
  private duringClaim: ChangedObject[] | 'missed' | undefined;
  /** The tenants that have left this region. The server responds at once while a request names one. */
  private readonly leaving = new WeakSet<Tenant>();
  /** The tenants that are catching up, and those of them that need another query. */
  private readonly catchingUp = new WeakSet<Tenant>();
  private readonly behind = new WeakSet<Tenant>();
  /** Above the limit of a request, the namespaces take turns. */
  private firstNamespace = 0;

  constructor(
    private readonly routes: RunRoutes,
    private readonly parts: ChangeSourceParts,
    private readonly limits: PoolLimits,
  ) {}

  follow(): Promise<void> {
    return this.parts.errors.repeat('news', () => this.poll(), this.parts.drained);
  }

  listen(): void {
    // The news always include the outcomes.
  }

  beginClaim(): void {
    this.duringClaim = [];
  }

  endClaim(turns: readonly Turn[]): void {
    const { duringClaim = [] } = this;
    this.duringClaim = undefined;
    for (const tenant of new Set(turns.map(({ claimed }) => this.parts.tenants.get(claimed.namespace)))) {
      if (!tenant) continue;
      this.leaving.delete(tenant);
      if (duringClaim === 'missed') void this.catchUp(tenant);
    }
    if (duringClaim !== 'missed')
      this.readAll(duringClaim.filter(({ id }) => turns.some((turn) => belongsTo(id, turn))));
  }

  private async poll(): Promise<void> {
    const { listener, tenants, errors, drained } = this.parts;
    const { cursor, objects, missed, elsewhere } = await this.routes.news(
      { listener, cursor: this.cursor, namespaces: this.nextNamespaces() },
      { signal: drained, onRetry: (error) => errors.retried('news', error) },
    );
    this.cursor = cursor;
    if (Array.isArray(this.duringClaim)) {
      const isKept = !missed && this.duringClaim.length + objects.length <= KEPT_OBJECTS;
      this.duringClaim = isKept ? [...this.duringClaim, ...objects] : 'missed';
    }
    for (const tenant of elsewhere.flatMap((namespace) => tenants.get(namespace) ?? [])) {
      this.leaving.add(tenant);
      void drain(tenant);
    }
    this.readAll(objects);
    if (missed) for (const tenant of tenants.all) void this.catchUp(tenant);
  }

  private nextNamespaces(): readonly string[] {
    const staying = this.parts.tenants.all.filter((tenant) => !this.leaving.has(tenant));
    const first = this.firstNamespace < staying.length ? this.firstNamespace : 0;
    this.firstNamespace = first + REQUEST_NAMESPACES;
    return staying.slice(first, this.firstNamespace).map(({ routes }) => routes.ns.name);
  }

  /** Skips the stops of other workers' runs. Each namespace is read on its own, so that it can't delay the others. */
  private readAll(objects: readonly ChangedObject[]): void {
    const wanted = new Map<Tenant, Set<string>>();
    for (const { namespace, id } of objects) {
      const tenant = this.parts.tenants.get(namespace);
      if (tenant && [...tenant.turns.keys()].some((turn) => belongsTo(id, turn)))
        wanted.set(tenant, (wanted.get(tenant) ?? new Set<string>()).add(id));
    }
    for (const [tenant, ids] of wanted) void this.read(tenant, [...ids]);
  }

  private async read(tenant: Tenant, ids: readonly string[]): Promise<void> {
    const { routes, ended } = tenant;
    try {
      const objects = await this.limits.progress.run(() =>
        routes.ns.getMany(ids, { consistency: 'linearizable', signal: ended }),
      );
      this.deliver(
        tenant,
        objects.filter((object) => object !== null),
      );
    } catch {
      // That repeats its requests, and reports their errors.
      await this.catchUp(tenant);
    }
  }

  /** Continues after an outage. After any other error, the leases and reports of the tenant's runs fail, too. */
  private async catchUp(tenant: Tenant): Promise<void> {
    const { errors } = this.parts;
    const isNeeded = (): boolean => !tenant.ended.aborted && !this.leaving.has(tenant);
    this.behind.add(tenant);
    if (this.catchingUp.has(tenant)) return;
    this.catchingUp.add(tenant);
    for (let failures = 0; isNeeded() && this.behind.has(tenant);) {
      try {
        await this.limits.catchUps.run(() => this.query(tenant));
      } catch (error) {
        if (isNeeded()) errors.failed('objects', error, tenant.routes.ns.name);
        if (!isTransient(error)) break;
        this.behind.add(tenant);
        await wait(backoffMs(++failures, OUTAGE_DELAYS), tenant.ended).catch(() => undefined);
      }
    }
    this.catchingUp.delete(tenant);
  }

  private async query(tenant: Tenant): Promise<void> {
    this.behind.delete(tenant);
    const options = { consistency: 'linearizable', pageSize: PAGE_OBJECTS, signal: tenant.ended } as const;
    for (const filter of [STOPS, outcomesFor(this.parts.listener)])
      this.deliver(tenant, await tenant.routes.ns.query(filter, options).all());
  }

  private deliver(tenant: Tenant, objects: readonly StoredObject[]): void {
    for (const object of [...objects].sort((a, b) => a.commit_seq - b.commit_seq))
      for (const turn of turnsFor(tenant, object)) {
        if (object.tags['stopping'] !== undefined) turn.stop(object);
        else if (object.tags['listener'] === this.parts.listener) turn.receive(outcomesOf(object));
      }
  }
}
