import type { SeededStream } from '#testkit';
import type { Gauge } from './gauge';
import { DOCUMENT_BYTES, DOCUMENTS, INDEXED_PATH, Tenant } from './tenant';
import { difference, type Load } from './workloads';

const PREFIX = 't/';
export const PATTERN = `${PREFIX}*`;
/** Less than the operations of one batch, so that a single request can exceed it. */
export const QUOTA_OBJECTS = 120;
const POPULATION = 300;
export const DOCUMENTS_MIB = (POPULATION * DOCUMENTS * DOCUMENT_BYTES) / 2 ** 20;

/** The live tenants. Each is lent to one caller at a time, so that no removal or rewind stops a run. */
export class Tenants {
  readonly gauge: Gauge = { label: 'tenants', read: () => this.live.size };
  /** Oldest first. */
  private readonly live = new Set<Tenant>();
  private readonly lent = new Set<Tenant>();
  private named = 0;

  private constructor(private readonly load: Load) {}

  /** Sets the pattern, and creates the whole population, so that the load begins in its steady state. */
  static async create(load: Load): Promise<Tenants> {
    const settings = { quota: { objects: QUOTA_OBJECTS }, max_running: 1, indexes: [INDEXED_PATH] };
    await load.client.setSettings(PATTERN, settings, { wait: true });
    const tenants = new Tenants(load);
    const random = load.random.fork('first tenants');
    while (tenants.live.size < POPULATION) await tenants.add(random);
    return tenants;
  }

  get all(): readonly Tenant[] {
    return [...this.live];
  }

  async add(random: SeededStream, name = `${PREFIX}${++this.named}`): Promise<void> {
    const tenant = new Tenant(this.load, name);
    await tenant.create(random);
    this.live.add(tenant);
  }

  /** Lends a random tenant for the duration of the work. */
  async lend(random: SeededStream, work: (tenant: Tenant) => Promise<void>): Promise<void> {
    const tenant = random.pick(this.idle);
    this.lent.add(tenant);
    await work(tenant).finally(() => this.lent.delete(tenant));
  }

  /** Takes the oldest idle tenants out of the population. */
  retire(count: number): readonly Tenant[] {
    const oldest = this.idle.slice(0, count);
    for (const tenant of oldest) this.live.delete(tenant);
    return oldest;
  }

  /** Returns the names that the cluster lists below the pattern. */
  async listed(): Promise<readonly string[]> {
    const { client, ledger } = this.load;
    const namespaces = await ledger.persist('tenants', () => client.namespaces({ prefix: PREFIX }).all());
    return namespaces.map(({ ns }) => ns);
  }

  /** After the load, compares every tenant with its journal. The cluster must list exactly these tenants and the others. */
  async checkAll(others: readonly string[]): Promise<void> {
    const { ledger } = this.load;
    for (const tenant of this.live) ledger.judge('tenants', await tenant.problem());
    const listed = await this.listed();
    const wanted = [...this.all.map(({ name }) => name), ...others];
    const missing = wanted.filter((name) => !listed.includes(name));
    const extra = listed.filter((name) => !wanted.includes(name));
    ledger.judge('tenants', difference('the list', { missing, extra }, { missing: [], extra: [] }));
  }

  private get idle(): readonly Tenant[] {
    return this.all.filter((tenant) => !this.lent.has(tenant));
  }
}
