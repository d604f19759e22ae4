import type { Provenance } from './objects.js';
import type { CallOptions } from './request-options.js';

/** The progress of an erasure. */
export interface Erasure extends Provenance {
  /** Identifies the erasure within its namespace. */
  readonly id: string;
  /** Its namespace. */
  readonly ns: string;
  /** After `removing`, no request returns the data. With `done`, no node has it in its files. */
  readonly state: 'removing' | 'queued' | 'rewriting' | 'done';
  /** The time of the request, RFC 3339. */
  readonly started_at: string;
  /** The number of objects that were erased with all their versions. */
  readonly objects: number;
  /** The number of all erased versions. */
  readonly versions: number;
  /** The number of streams that were erased with the objects that own them. Absent for 0. */
  readonly streams?: number;
  /** Only for a removal: present if the name had no data and no settings, for example because it is misspelt. */
  readonly found_nothing?: true;
  /** While `rewriting`: the nodes that have not confirmed yet. */
  readonly waiting_for: readonly string[];
  /** Present while the erasure, or a move that it waits for, lacks disk space. */
  readonly waiting_for_disk?: readonly DiskShortage[];
  /** Until the erasure is done: the estimated time of its receipt, RFC 3339. */
  readonly receipt_due_at?: string;
  /** Present once the erasure is done. */
  readonly receipt?: ErasureReceipt;
}

/** A node whose disk has no room for a copy of data. */
export interface DiskShortage {
  /** The work that needs the copy, such as `erasure` or `move`. */
  readonly work: string;
  /** The node. */
  readonly node_id: string;
  /** The additional free space with which the work continues. */
  readonly missing_bytes: number;
}

/** The record of a completed erasure. */
export interface ErasureReceipt {
  /** The time of the completion, RFC 3339. */
  readonly completed_at: string;
  /** Every node of the cluster. */
  readonly nodes: readonly ErasedNode[];
  /** Kinds of places that may still have the data, such as `backups`. */
  readonly not_covered: readonly string[];
  /** The time by which the backups lose the data, RFC 3339. Absent without backups, or if they never expire. */
  readonly backups_expire_at?: string;
  /** Up to 1,000 namespaces that were forked from this one. Each needs its own erasure. */
  readonly forks: readonly string[];
}

/** A node's confirmation that its files are free of the erased data. */
export interface ErasedNode {
  /** The name of the node. */
  readonly node: string;
  /** Its region. */
  readonly region: string;
  /** The time of the confirmation, RFC 3339. */
  readonly erased_at: string;
}

/** Options of `erase` and `erasure`. */
export interface ErasureOptions extends CallOptions {
  /** Waits for the receipt, which needs every node to be up. Default false. */
  readonly wait?: boolean;
  /** In `erase`: a thread whose runs are erased too, with their descendants and the conversations of those. */
  readonly runsOf?: string | undefined;
}

/** Options of `removeNamespace` and `removal`. */
export type RemovalOptions = Omit<ErasureOptions, 'runsOf'>;
