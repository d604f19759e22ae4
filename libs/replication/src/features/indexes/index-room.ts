import type { BuildCommand } from '#contracts';
import { allFieldIndexes, type FieldIndex } from '#state-machine';
import type { CopySizes } from '../../group/copies/copy-sizes';
import { indexPages } from '../../group/copies/measured-rows';
import type { Replica } from '../../group/replica';
import type { LogCopies } from '../reservations/log-copies';
import { planOf } from '../reservations/log-copy';

/** Reserves the room for the field indexes that one replica builds within a tick's run of steps. */
export class IndexRoom {
  /** By namespace, the paths of the indexes that have their room. */
  private readonly reserved = new Map<string, readonly string[]>();

  constructor(
    private readonly replica: Replica,
    private readonly copies: LogCopies,
    private readonly sizes: Pick<CopySizes, 'ofPages'>,
  ) {}

  /** Returns the bytes that a step adds. The first step of an index reserves the room for all; it rejects with `noRoom`. */
  async reserveFor(command: BuildCommand): Promise<number> {
    const indexes = allFieldIndexes(this.replica.store).get(command.ns) ?? [];
    // A step removes the rows of dropped indexes before it adds any.
    if (indexes.some(({ state }) => state === 'dropping')) return 0;
    const building = indexes.filter(({ state }) => state === 'building');
    const reserved = this.reserved.get(command.ns) ?? [];
    if (building.some(({ text }) => !reserved.includes(text))) await this.reserve(command, building);
    const step = indexPages(() => this.replica.store, command).next();
    return step.done === true ? 0 : step.value.sentBytes;
  }

  release(): void {
    for (const ns of this.reserved.keys()) this.copies.release(this.replica, { work: 'index', ns });
  }

  private async reserve(command: BuildCommand, building: readonly FieldIndex[]): Promise<void> {
    const { replica, copies, sizes } = this;
    const { ns } = command;
    const progress = building.map(({ text, through }) => [text, ...through]);
    const name = JSON.stringify([ns, progress]);
    const size = await sizes.ofPages(replica.group, name, (state) => indexPages(state, command));
    // Each replica derives the rows from its own state, so the log doesn't carry them.
    await copies.reserve(replica, { ...planOf('index', ns, size), logBytes: 0 });
    const paths = building.map(({ text }) => text);
    this.reserved.set(ns, paths);
  }
}
