import type { DiskShortage } from './erasure.js';
import type { CallOptions } from './request-options.js';
import type { SearchSettings } from './search.js';

/** Limits for the live data of one namespace. */
export interface Quota {
  /** The number of objects. */
  readonly objects?: number | null;
  /** The size of objects and streams. */
  readonly bytes?: number | null;
  /** The number of streams. */
  readonly streams?: number | null;
}

/** The settings of a namespace or a pattern. An omitted one comes from the longest pattern that has it, or is the default. */
export interface NamespaceSettings {
  /** The region pin: only nodes in these regions store, serve or transport the data. */
  readonly regions?: readonly string[] | null;
  /** The number of voting replicas, 1 to 9. */
  readonly replicas?: number | null;
  /** Additional replicas that only serve reads, by region. */
  readonly read_replicas?: Readonly<Record<string, number>> | null;
  /** The region of the leader. Default: it follows the callers. */
  readonly home_region?: string | null;
  /** With `lease`, the leader serves reads without a round trip, and relies on clocks. */
  readonly reads?: 'quorum' | 'lease' | null;
  /** With `protected`, only their routes change runs. */
  readonly runs?: 'open' | 'protected' | null;
  /** The most runs that are `running` at once, across all workers. Default: no limit. */
  readonly max_running?: number | null;
  /** The requests per second that each node accepts. */
  readonly max_qps?: number | null;
  /** The maximum size of a request body. */
  readonly max_bytes?: number | null;
  /** Limits for the live data. */
  readonly quota?: Quota | null;
  /** The requests that the audit log records. */
  readonly audit?: 'none' | 'writes' | 'all' | null;
  /** The age up to which the history is kept. */
  readonly history_retention_seconds?: number | null;
  /** The number of commits for which the history is kept. */
  readonly history_retention_commits?: number | null;
  /** The maximum size of the history. */
  readonly history_retention_bytes?: number | null;
  /** The JSON paths that are indexed for queries. */
  readonly indexes?: readonly string[] | null;
  /** The text and vector fields for searches. */
  readonly search?: SearchSettings | null;
}

/** The own settings of a namespace or a pattern, and the state of its data. */
export interface StoredSettings extends NamespaceSettings {
  /** The namespace or the pattern. */
  readonly ns: string;
  /** With `active`, all existing data obeys the settings. */
  readonly state: 'active' | 'moving' | 'erasing';
  /** Whether its regions have fewer nodes than it needs replicas. */
  readonly under_replicated: boolean;
  /** Below a pattern: the settings that apply, including the inherited ones. */
  readonly effective?: NamespaceSettings;
  /** The regions to which `deleteSettings` would move the data and the history; `null` for all. */
  readonly regions_after_delete?: readonly string[] | null;
  /** Present while a move or an index lacks disk space. */
  readonly waiting_for_disk?: readonly DiskShortage[];
}

/** Options of `getSettings` and `setSettings`. */
export interface SettingsOptions extends CallOptions {
  /** Waits for the state `active`, which needs the nodes of the old and the new regions to be up. Default false. */
  readonly wait?: boolean;
}

/** Options of `deleteSettings`. */
export interface DeleteSettingsOptions extends CallOptions {
  /** Allows the deletion of a pattern to lift its pin. Default false. */
  readonly confirm?: boolean;
}
