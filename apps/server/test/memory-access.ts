import type { AccessDocuments } from '#replication';

/** Access documents without replication or expiry. */
export class MemoryAccess implements AccessDocuments {
  readonly all = new Map<string, object>();
  readonly hasCaughtUp = true;
  private listener = (): void => undefined;

  refreshed(): Promise<void> {
    return Promise.resolve();
  }

  put(id: string, body: object): Promise<void> {
    this.all.set(id, body);
    return Promise.resolve(this.listener());
  }

  delete(id: string): Promise<void> {
    this.all.delete(id);
    return Promise.resolve(this.listener());
  }

  onChange(listener: () => void): void {
    this.listener = listener;
  }
}
