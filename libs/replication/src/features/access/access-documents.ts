import { type ChangeBatch, META_GROUP, type Operation } from '#contracts';
import type { StateReader } from '#state-machine';
import { type Directory, rows } from '../../cluster/directory';
import { META_NAMESPACES, parseStored } from '../../cluster/documents';
import type { MetaWriter } from '../../cluster/meta-writer';
import { upgradePending } from '../../errors';
import type { Driver } from '../../group/driver';
import { ACCESS_LEVEL } from '../../protocol/levels';
import type { AccessDocuments } from './access-operations';

/** Stores access documents in the meta group, which has a replica on every node. */
export class ReplicatedAccessDocuments implements AccessDocuments {
  readonly all = new Map<string, object>();
  private readonly listeners: (() => void)[] = [];

  constructor(
    private readonly parts: {
      readonly driver: Driver;
      readonly directory: Directory;
      readonly writer: MetaWriter;
    },
  ) {}

  get hasCaughtUp(): boolean {
    return this.parts.driver.get(META_GROUP)?.hasCaughtUp === true;
  }

  refreshed(): Promise<void> {
    return this.parts.writer.refreshed();
  }

  put(...[id, body, options]: Parameters<AccessDocuments['put']>): Promise<void> {
    return this.write({
      op: 'put',
      id,
      type: 'object',
      bodyJson: JSON.stringify(body),
      tags: {},
      parents: [],
      ...options,
    });
  }

  delete(id: string): Promise<void> {
    return this.write({ op: 'delete', id });
  }

  onChange(listener: () => void): void {
    this.listeners.push(listener);
  }

  /** Applies changes of the meta group. Without them, reads all documents again. */
  follow(reader: StateReader, changes?: readonly ChangeBatch[]): void {
    const events = changes?.flatMap((batch) => (batch.ns === META_NAMESPACES.access ? batch.events : []));
    if (events?.length === 0) return;
    if (events === undefined) {
      this.all.clear();
      for (const { id, body } of rows(reader, META_NAMESPACES.access)) this.all.set(id, body);
    }
    for (const { id, object } of events ?? []) {
      if (object === undefined) this.all.delete(id);
      else this.all.set(id, parseStored(object).body);
    }
    for (const listener of this.listeners) listener();
  }

  private async write(operation: Operation): Promise<void> {
    const { directory, writer } = this.parts;
    if (directory.commandLevel < ACCESS_LEVEL) throw upgradePending();
    await writer.write({ kind: 'write', ns: META_NAMESPACES.access, operations: [operation] });
    await writer.refreshed();
  }
}
