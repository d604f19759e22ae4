import { type Operation, StateError } from '#contracts';
import { SimulationFailure } from '../failure';
import type { SeededStream } from '../random';
import { TenantCaller, type TenantContext } from './tenant-caller';

const IDS = ['a', 'b', 'c', 'd'];

/** The objects of a namespace after an acknowledged commit. */
interface Moment {
  readonly seq: number;
  readonly ids: readonly string[];
  readonly value: string;
}

const EMPTY: Moment = { seq: 0, ids: [], value: '' };

/**
 * The only writer of a namespace, so it can predict every read. It writes, rewinds, is removed, and reuses its name. Each
 * write gives all objects the same value, by which a second client recognizes a mixture of two moments.
 */
export class Tenant {
  private readonly caller: TenantCaller;
  private readonly random: SeededStream;
  private moments: Moment[] = [];
  private lastSeq = 0;
  private requests = 0;
  private removals = 0;
  private isDone = false;

  constructor(
    private readonly context: TenantContext,
    private readonly ns: string,
    private readonly prefixMark: string,
  ) {
    this.caller = new TenantCaller(context, ns);
    this.random = context.random.fork(ns);
  }

  /** Uses the namespace while `continues` holds, and removes it after `removedAfter` requests. */
  async run(continues: () => boolean, removedAfter = Infinity): Promise<void> {
    const acting = this.act(continues, removedAfter).finally(() => (this.isDone = true));
    await Promise.all([acting, this.lookForMixtures()]);
  }

  private async act(continues: () => boolean, removedAfter: number): Promise<void> {
    const minRequests = Number.isFinite(removedAfter) ? removedAfter + 2 : 1;
    while (this.requests < minRequests || continues()) {
      if (this.requests++ === removedAfter) await this.remove();
      else if (this.moments.length > 1 && this.random.chance(0.3)) await this.rewind();
      else await this.write();
      await this.caller.pause(100);
      await this.compare();
    }
  }

  private get present(): Moment {
    return this.moments.at(-1) ?? EMPTY;
  }

  /** Is in all data since the last removal. */
  private get mark(): string {
    return `<${this.ns} ${this.removals}>`;
  }

  private get idempotency(): { readonly key: string; readonly fingerprint: string } {
    return { key: `${this.requests}`, fingerprint: `${this.requests}` };
  }

  private async write(): Promise<void> {
    const { ns, idempotency } = this;
    const ids = IDS.filter((_, at) => at === 0 || this.random.chance(0.7));
    const value = `${this.prefixMark}${this.mark} ${this.requests}`;
    const bodyJson = JSON.stringify(value);
    const operations = [
      ...ids.map((id): Operation => ({ op: 'put', id, type: 'thing', bodyJson, tags: {}, parents: [] })),
      ...this.present.ids.filter((id) => !ids.includes(id)).map((id): Operation => ({ op: 'delete', id })),
    ];
    const outcome = await this.caller.untilDone(`write ${value}`, (engine, limit) =>
      engine.write({ kind: 'write', ns, operations, idempotency }, limit),
    );
    if (outcome.kind === 'rejected') this.fail(`refused a write: ${outcome.detail}`);
    if (outcome.commitSeq <= this.lastSeq)
      this.fail(`gave out position ${outcome.commitSeq} after ${this.lastSeq}`);
    this.lastSeq = outcome.commitSeq;
    this.moments.push({ seq: outcome.commitSeq, ids, value });
  }

  private async rewind(): Promise<void> {
    const { ns, idempotency } = this;
    const moment = this.random.pick(this.moments);
    const { last } = await this.caller.conclude(`rewind to ${moment.seq}`, (engine, limit) =>
      engine.rewinds.rewind({ ns, at: { seq: moment.seq }, idempotency }, limit),
    );
    if (last instanceof StateError) this.fail(`refused a rewind: ${last.message}`);
    this.moments.push(moment);
    this.context.sights.rewinds++;
  }

  private async remove(): Promise<void> {
    const { ns, caller, mark } = this;
    const { regionRule, members, sights } = this.context;
    const { last } = await caller.conclude('removal', (engine) => engine.removals.start(ns));
    if (last instanceof StateError) this.fail(`refused its removal: ${last.message}`);
    for (;;) {
      const removal = await caller.untilDone('receipt', (engine) => engine.removals.get(ns));
      if (removal === undefined) this.fail('has lost its removal');
      if (removal.state === 'done') break;
      if (removal.state === 'queued') await caller.once('round', (engine) => engine.startErasureRound(ns));
      await caller.pause(150);
    }
    for (const host of members()) {
      const where = regionRule.search(host, mark);
      if (where !== undefined) this.fail(`has a receipt, but node ${host.member} has its data (${where})`);
    }
    this.moments = [];
    this.removals++;
    sights.removals++;
  }

  private async compare(): Promise<void> {
    const { ids, value } = this.present;
    const expected = JSON.stringify(ids.map((id) => [id, value]));
    const found = JSON.stringify([...(await this.valuesBy(this.caller))]);
    if (found !== expected) this.fail(`has ${found} instead of ${expected}`);
  }

  private async lookForMixtures(): Promise<void> {
    const reader = new TenantCaller(this.context, `reader of ${this.ns}`);
    while (!this.isDone) {
      const values = new Set((await this.valuesBy(reader)).values());
      if (values.size > 1) this.fail(`shows a mixture of ${[...values].join(' and ')}`);
      await reader.pause(100);
    }
  }

  private async valuesBy(caller: TenantCaller): Promise<ReadonlyMap<string, string>> {
    const objects = await caller.objects(this.ns, '');
    return new Map(objects.map(({ id, body }) => [id, body as string]));
  }

  private fail(what: string): never {
    throw new SimulationFailure(`${this.ns} ${what}`);
  }
}
