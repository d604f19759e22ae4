import type { Query } from '../objects.js';
import type { Checkpoint } from './checkpoint.js';

/** The filter of a watch: the conditions of a query. An object must match all of them. */
export type WatchFilter = Pick<Query, 'prefix' | 'type' | 'tags' | 'where'>;

/** The options of a watch: filter, start position and error handling. */
export interface WatchOptions extends WatchFilter {
  /** Starts with the changes at this commit position; 1 is the start of the history. */
  readonly fromCommit?: number;
  /** Starts with the changes after this commit position. */
  readonly after?: number;
  /** Yields the current state as `PUT` events first, then new changes. */
  readonly initial?: boolean;
  /** Also yields `BOOKMARK` events. */
  readonly bookmarks?: boolean;
  /**
   * What to do if the program reads too slowly or the next changes are gone from the history: `throw` a
   * `ResyncRequired` (the default), or yield a `RESYNC` event and `continue`.
   */
  readonly resync?: 'throw' | 'continue';
  /** Saves the position across restarts. A saved position overrides `fromCommit`, `after` and `initial`. */
  readonly checkpoint?: Checkpoint;
  /** The minimum number of milliseconds between two saves; 0 saves every position. Default 1,000. */
  readonly checkpointIntervalMs?: number;
  /** Ends the watch. The loop finishes without an error. */
  readonly signal?: AbortSignal;
  /** Reconnects after this many milliseconds without data. A node sends a keep-alive every 5 s. Default 20,000. */
  readonly silenceMs?: number;
  /** The maximum size of an event in bytes. Default 16 MiB. */
  readonly maxEventBytes?: number;
  /** Called each time the connection is lost, before the watch reconnects. */
  readonly onDisconnect?: (error: unknown) => void;
  /** Receives the error of each attempt to connect that the client repeats. @internal */
  readonly onRetry?: (error: unknown) => void;
}

/** Whether an object can stop matching the filter. Its id never changes. */
export const comparesObjects = ({ type, tags, where }: WatchFilter): boolean =>
  type !== undefined || tags !== undefined || where !== undefined;
