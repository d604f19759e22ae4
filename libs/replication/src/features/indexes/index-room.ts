import type { BuildCommand } from '#contracts';
import { type FieldIndex, readFieldIndexes, readNamespace } from '#state-machine';
import type { NodeContext } from '../../cluster/node-context';
import { indexPages } from '../../group/copies/measured-rows';
import type { Replica } from '../../group/replica';
import type { LogCopies } from '../reservations/log-copies';
import { planOf } from '../reservations/log-copy';

/** A whole build of this size is admitted like a small write. Every new namespace under a pattern has one. */
const UNRESERVED_BYTES = 1_024;

/** Reserves the room for the field indexes that one replica builds within a tick's run of steps. */
export class IndexRoom {
  /** By namespace, the paths of the indexes that have their room. */
  private readonly reserved = new Map<string, readonly string[]>();

  constructor(
    private readonly replica: Replica,
    private readonly copies: LogCopies,
    private readonly context: Pick<NodeContext, 'copySizes' | 'log'>,
  ) {}

  /** Returns the bytes that a step adds. The first step of an index reserves the room for all; it rejects with `noRoom`. */
  async reserveFor(command: BuildCommand): Promise<number> {
    const indexes = this.indexesOf(command.ns);
    // A step removes the rows of dropped indexes before it adds any.
    if (indexes.some(({ state }) => state === 'dropping')) return 0;
    const building = indexes.filter(({ state }) => state === 'building');
    const reserved = this.reserved.get(command.ns) ?? [];
    if (building.some(({ text }) => !reserved.includes(text))) {
      if (this.context.log.space() === 'ok' && this.isTiny(command)) return 0;
      await this.reserve(command, building);
    }
    const step = indexPages(() => this.replica.store, command).next();
    return step.done === true ? 0 : step.value.sentBytes;
  }

  releaseIfBuilt(ns: string): void {
    if (this.reserved.has(ns) && this.indexesOf(ns).every(({ state }) => state === 'ready')) this.release(ns);
  }

  releaseAll(): void {
    for (const ns of this.reserved.keys()) this.release(ns);
  }

  private release(ns: string): void {
    this.reserved.delete(ns);
    this.copies.release(this.replica, { work: 'index', ns });
  }

  private indexesOf(ns: string): readonly FieldIndex[] {
    const row = readNamespace(this.replica.store, ns);
    return row === undefined ? [] : readFieldIndexes(this.replica.store, row.number);
  }

  private isTiny(command: BuildCommand): boolean {
    const steps = indexPages(() => this.replica.store, command);
    const first = steps.next();
    return first.done === true || (first.value.sentBytes <= UNRESERVED_BYTES && steps.next().done === true);
  }

  private async reserve(command: BuildCommand, building: readonly FieldIndex[]): Promise<void> {
    const { replica, copies, context } = this;
    const { ns } = command;
    const progress = building.map(({ text, through }) => [text, ...through]);
    const name = JSON.stringify([ns, progress]);
    const size = await context.copySizes.ofPages(replica.group, name, (state) => indexPages(state, command));
    // Each replica derives the rows from its own state, so the log doesn't carry them.
    await copies.reserve(replica, { ...planOf('index', ns, size), logBytes: 0 });
    const paths = building.map(({ text }) => text);
    this.reserved.set(ns, paths);
  }
}
