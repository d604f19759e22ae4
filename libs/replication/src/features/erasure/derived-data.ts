/** Files that the node's host derives from namespaces, such as search indexes. Erasures and region pins wait for it. */
export interface DerivedData {
  /**
   * Removes from the files all that these namespaces no longer contain, and all of any namespace without a replica on this
   * node. Resolves with `false` if the node must call it again.
   */
  purge(namespaces: readonly string[]): Promise<boolean>;
}
