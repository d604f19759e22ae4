/**
 * Small JSON documents that every node keeps in memory to authorize requests. The server defines their content. A
 * document with the field `expires_at` is deleted some time after the clocks of all nodes have passed that time.
 */
export interface AccessDocuments {
  /** The documents by id, as this node has last applied them. */
  readonly all: ReadonlyMap<string, object>;
  /** Whether this node has caught up with the cluster since its start. */
  readonly hasCaughtUp: boolean;
  /** Resolves once {@link all} contains every earlier write. Rejects with `no_leader` or `timeout`. */
  refreshed(): Promise<void>;
  /** Resolves once {@link all} contains the write. Rejects with `precondition_failed` if `ifNoneMatch` fails. */
  put(
    id: string,
    body: object,
    options?: { readonly ttlSeconds?: number; readonly ifNoneMatch?: true },
  ): Promise<void>;
  delete(id: string): Promise<void>;
  /** Calls the listener after each change, while the log is applied. It must be quick and must not throw. */
  onChange(listener: () => void): void;
  /** The same for the settings of namespaces, which can withdraw a permission, too. */
  onSettingsChange(listener: () => void): void;
}
