import { groupId, type SearchSettings } from '#contracts';
import {
  type NamespaceOperations,
  type NamespaceSettings,
  type NamespaceView,
  NO_SETTINGS,
} from '#replication';

/** In-memory namespace settings that only the HTTP layer applies. */
export class MemoryNamespaces implements NamespaceOperations {
  readonly known = new Map<string, NamespaceSettings>();
  /** Set to make the next calls fail. */
  failure: Error | undefined;

  settings(ns: string): NamespaceSettings | undefined {
    return this.known.get(ns);
  }

  list(): Promise<readonly NamespaceView[]> {
    if (this.failure) return Promise.reject(this.failure);
    return Promise.resolve([...this.known.keys()].sort().map((ns) => this.view(ns)));
  }

  get(ns: string): Promise<NamespaceView | undefined> {
    if (this.failure) return Promise.reject(this.failure);
    return Promise.resolve(this.known.has(ns) ? this.view(ns) : undefined);
  }

  set(ns: string, settings: NamespaceSettings): Promise<NamespaceView> {
    if (this.failure) return Promise.reject(this.failure);
    this.known.set(ns, settings);
    return Promise.resolve(this.view(ns));
  }

  setSearch(ns: string, search: SearchSettings): Promise<NamespaceView> {
    return this.set(ns, { ...NO_SETTINGS, ...this.known.get(ns), search });
  }

  inherit(ns: string, origin: NamespaceView): Promise<NamespaceView> {
    return this.set(ns, this.known.get(ns) ?? origin.settings);
  }

  searchable(): Iterable<string> {
    return [...this.known.keys()].filter((ns) => this.known.get(ns)?.search !== undefined);
  }

  remove(ns: string): Promise<boolean> {
    if (this.failure) return Promise.reject(this.failure);
    return Promise.resolve(this.known.delete(ns));
  }

  move(): Promise<void> {
    return this.failure ? Promise.reject(this.failure) : Promise.resolve();
  }

  private view(ns: string): NamespaceView {
    const settings = this.known.get(ns);
    if (settings === undefined) throw new Error(`no settings for ${ns}`);
    return {
      ns,
      settings,
      group: groupId(2),
      movingTo: undefined,
      isErasing: false,
      replicas: { placed: 2, wanted: settings.replicas ?? 3 },
    };
  }
}
