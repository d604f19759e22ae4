import type { DerivedData } from '#replication';

/** Connects the node to the search indexes, which start after it because they read from it. Until then, erasures wait. */
export class DerivedLink implements DerivedData {
  indexes: DerivedData | undefined;

  purge(namespaces: readonly string[]): Promise<boolean> {
    return this.indexes?.purge(namespaces) ?? Promise.resolve(false);
  }
}
