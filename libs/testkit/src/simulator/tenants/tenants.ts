import { NO_SETTINGS } from '#replication';
import { Tenant } from './tenant';
import { TenantCaller, type TenantContext, type TenantSights } from './tenant-caller';

export const TENANT_PREFIX = 't/';
const PATTERN = `${TENANT_PREFIX}*`;
/** Is in the data of all tenants. */
export const TENANT_MARK = '<tenant>';
const MIN_CHANGES = 2;

/**
 * An operator who sets, changes and deletes the pin of a prefix, while tenants below it come and go. Once a pin is active,
 * no disk outside of it has their bytes. During a change, they only travel between the old and the new regions.
 */
export class Tenants {
  readonly sights: TenantSights = { pins: 0, rewinds: 0, removals: 0 };
  isDone = false;
  private readonly context: TenantContext;
  private readonly operator: TenantCaller;
  private readonly tenants: Promise<void>[] = [];
  /** The regions that may have bytes of tenants. */
  private allowed: readonly string[];
  private hasFaults = true;
  private isChanging = true;

  constructor(options: Omit<TenantContext, 'sights'>) {
    this.context = { ...options, sights: this.sights };
    this.operator = new TenantCaller(this.context, 'operator of tenants');
    this.allowed = options.regions;
  }

  start(): void {
    this.run().catch((error: unknown) => this.context.world.broken(error));
  }

  /** The faults have ended. The change that is under way completes. */
  end(): void {
    this.hasFaults = false;
  }

  /** Checks the disks of all members. */
  judge(): void {
    this.context.regionRule.checkOutside(TENANT_MARK, this.allowed, this.context.members());
  }

  private async run(): Promise<void> {
    const { random } = this.context;
    this.addTenant();
    await this.operator.pause(400);
    for (let changes = 0; changes < MIN_CHANGES || this.hasFaults; changes++) {
      // Its first write races with the change.
      this.addTenant(changes === 0 || random.chance(0.3) ? 2 + random.below(8) : undefined);
      if (changes > 0 && random.chance(0.15)) await this.unpin();
      else await this.pin();
      if (random.chance(0.8)) await this.awaitActive();
    }
    await this.awaitActive();
    this.isChanging = false;
    this.addTenant();
    await Promise.all(this.tenants);
    this.isDone = true;
  }

  private addTenant(removedAfter?: number): void {
    const tenant = new Tenant(this.context, `${TENANT_PREFIX}${this.tenants.length}`, TENANT_MARK);
    const life = this.operator.pause(100).then(() => tenant.run(() => this.isChanging, removedAfter));
    this.tenants.push(life.catch((error: unknown) => this.context.world.broken(error)));
  }

  private async pin(): Promise<void> {
    const { random, regions: all } = this.context;
    const chosen = random.pick(all);
    const regions = random.chance(0.7) ? [chosen] : all.filter((region) => region !== chosen);
    this.allow([...new Set([...this.allowed, ...regions])]);
    await this.operator.configure(`pin to ${regions.join(' ')}`, (engine) =>
      engine.namespaces.set(PATTERN, { ...NO_SETTINGS, regions }),
    );
  }

  private async unpin(): Promise<void> {
    this.allow(this.context.regions);
    await this.operator.configure('delete the pattern', (engine) =>
      engine.namespaces.remove(PATTERN, { isConfirmed: true }),
    );
  }

  private async awaitActive(): Promise<void> {
    for (;;) {
      const view = await this.operator.untilDone('state', (engine) => engine.namespaces.get(PATTERN));
      if (view?.settings.regions === undefined) return;
      if (!view.isMoving && !view.isErasing) {
        this.allow(view.settings.regions);
        this.sights.pins++;
        return this.judge();
      }
      await this.operator.pause(100);
    }
  }

  private allow(regions: readonly string[]): void {
    this.allowed = regions;
    this.context.regionRule.keepInside(TENANT_MARK, regions);
  }
}
