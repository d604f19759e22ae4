import type { GivenUp, GroupId, SearchSettings } from '#contracts';
import type { NamespaceSettings } from '../../cluster/documents';

/** A namespace or a pattern as an operator sees it. */
export interface NamespaceView {
  readonly ns: string;
  /** Its own settings. */
  readonly settings: NamespaceSettings;
  /** The settings of the patterns that enclose it, if any. They remain when its own are deleted. */
  readonly enclosing: NamespaceSettings | undefined;
  /** Both together; `undefined` if it has neither. */
  readonly effective: NamespaceSettings | undefined;
  readonly group: GroupId;
  /** Of a pattern: the groups in which its new namespaces begin. `group` is the first of them. */
  readonly homes?: readonly GroupId[];
  /** Whether data is moving to the placement in its settings, or still has to. */
  readonly isMoving: boolean;
  /** The group that it is moving to. */
  readonly movingTo: GroupId | undefined;
  /** Whether its previous groups may still hold bytes of it. */
  readonly isErasing: boolean;
  /** The number of voters in the group's document, and the number that it should have. */
  readonly replicas: { readonly placed: number; readonly wanted: number };
  /** Restore points that were lost when its bytes had to leave a region. */
  readonly givenUp?: readonly GivenUp[] | undefined;
}

/** Operators' requests about namespaces, available on every node. `get`, `set`, `setSearch` and `remove` also take patterns. */
export interface NamespaceOperations {
  /** Returns the effective settings of a namespace, from memory: every request needs them. */
  settings(ns: string): NamespaceSettings | undefined;
  /** Returns the regions whose nodes may serve a namespace, from memory; `undefined` for all. */
  servingRegions(ns: string): readonly string[] | undefined;
  /** Whether this node holds an intact replica of the namespace. */
  hasReplica(ns: string): boolean;
  /** Lists all configured namespaces and patterns, sorted by name. Rejects with `no_leader` or `timeout`. */
  list(): Promise<readonly NamespaceView[]>;
  get(ns: string): Promise<NamespaceView | undefined>;
  /** Like {@link get}, but also for a namespace without settings of its own. */
  describe(ns: string): Promise<NamespaceView>;
  /**
   * Replaces the settings of a namespace. Resolves once the namespace is in the requested placement and all live nodes
   * have the settings, or after a timeout with `isMoving` set: the move then continues. Rejects with `invalid_request`,
   * `conflict` (the namespace was just handed over to another placement, or is still being erased in the requested
   * one, or the times of the two groups differ), `not_ready` (no node in its regions is connected), `no_leader` or `timeout`.
   */
  set(ns: string, settings: NamespaceSettings): Promise<NamespaceView>;
  /** Replaces only the search settings of a namespace. Rejects as {@link set} does. */
  setSearch(ns: string, search: SearchSettings): Promise<NamespaceView>;
  /**
   * Gives the target of a fork the settings of its origin. Settings of an operator and region pins are never replaced.
   * Rejects as {@link set} does, and with `conflict` if too many namespaces have inherited these settings.
   */
  inherit(ns: string, origin: NamespaceView): Promise<NamespaceView>;
  /**
   * Removes the settings of a namespace; resolves with `false` if it has none. Rejects as {@link set} does, and with
   * `conflict` if it would lift the pin of a pattern without `isConfirmed`.
   */
  remove(ns: string, options?: { readonly isConfirmed?: boolean }): Promise<boolean>;
  /** Starts to move a namespace to another group of its placement. Rejects as {@link set} does. */
  move(ns: string, to: GroupId): Promise<void>;
}
