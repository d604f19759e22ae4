import type { GivenUp, GroupId, SearchSettings } from '#contracts';
import type { NamespaceSettings } from '../../cluster/documents';

/** A namespace as an operator sees it. */
export interface NamespaceView {
  readonly ns: string;
  readonly settings: NamespaceSettings;
  readonly group: GroupId;
  /** The group that it is moving to. */
  readonly movingTo: GroupId | undefined;
  /** Whether its previous groups may still hold bytes of it. */
  readonly isErasing: boolean;
  /** The number of voters in the group's document, and the number that it should have. */
  readonly replicas: { readonly placed: number; readonly wanted: number };
  /** Restore points that were lost when its bytes had to leave a region. */
  readonly givenUp?: readonly GivenUp[] | undefined;
}

/** Operators' requests about namespaces, available on every node. */
export interface NamespaceOperations {
  /** Returns the settings of a configured namespace, from memory: every request needs them. */
  settings(ns: string): NamespaceSettings | undefined;
  /** Returns the namespaces with search settings of which this node holds a replica, from memory. */
  searchable(): Iterable<string>;
  /** Whether this node holds an intact replica of the namespace. */
  hasReplica(ns: string): boolean;
  /** Lists all configured namespaces, sorted by name. Rejects with `no_leader` or `timeout`. */
  list(): Promise<readonly NamespaceView[]>;
  get(ns: string): Promise<NamespaceView | undefined>;
  /**
   * Replaces the settings of a namespace. Resolves once the namespace is in the requested placement and all live nodes
   * have the settings, or after a timeout with `movingTo` set: the move then continues. Rejects with `invalid_request`,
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
  /** Removes the settings of a namespace; resolves with `false` if it has none. Rejects as {@link set} does. */
  remove(ns: string): Promise<boolean>;
  /** Starts to move a namespace to another group of its placement. Rejects as {@link set} does. */
  move(ns: string, to: GroupId): Promise<void>;
}
