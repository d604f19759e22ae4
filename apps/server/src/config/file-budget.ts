import { existsSync, readFileSync } from 'node:fs';
import { SERVER_LIMITS } from './server-limits';
import { StartError } from './start-error';

/** The shares of a process's limit of open files. Each is an upper bound, which a high limit makes irrelevant. */
export interface FileBudget {
  readonly openFiles: number;
  readonly apiConnections: number;
  readonly adminConnections: number;
  /** Both stay open for long, so they leave some of the API's connections to requests. */
  readonly watchers: number;
  readonly channels: number;
  /** Connections of unauthenticated peers, and again those on their way to other shards. */
  readonly pendingSockets: number;
  /** The table and blob files of all states. */
  readonly tableFiles: number;
}

/** Node's own files and threads, and the links to peers, need about this many. */
const LEAST_RESERVE = 128;
/** RocksDB's lock, manifest, logs and folders. */
const FILES_PER_GROUP = 8;
/** RocksDB's cache of open files has this many parts, and each keeps one file, whatever `maxOpenFiles` says. */
const LEAST_TABLE_FILES = 64;
const LEAST_CONNECTIONS = 32;

/** Keeps half of a low limit from clients, and a quarter of a high one: the storage fails if it can't open a file. */
export function fileBudget(openFiles: number, groups: number, logSegments: number): FileBudget {
  const reserve = Math.max(LEAST_RESERVE, Math.min(openFiles / 2, 2_048), openFiles / 4);
  const tableFiles = Math.floor(reserve / 3);
  const connections = Math.floor(
    openFiles - reserve - FILES_PER_GROUP * groups - Math.min(logSegments, openFiles / 8),
  );
  if (connections < LEAST_CONNECTIONS) {
    throw new StartError(
      `the limit of ${openFiles} open files leaves too few for connections. Raise it, for example with: ulimit -n 65536`,
    );
  }
  // Only states of several GiB have that many files, so they take at most a quarter, and never prevent a start.
  const furtherTables = Math.min(Math.max(0, LEAST_TABLE_FILES * groups - tableFiles), connections / 4);
  const adminConnections = Math.ceil(connections / 16);
  const apiConnections = Math.floor(connections - adminConnections - furtherTables);
  return {
    openFiles,
    apiConnections,
    adminConnections,
    watchers: Math.floor((apiConnections * 3) / 4),
    channels: Math.floor(apiConnections / 8),
    pendingSockets: Math.floor(reserve / 8),
    tableFiles,
  };
}

export function fileWarnings(
  { openFiles, apiConnections, watchers }: FileBudget,
  maxWatchers: number,
): readonly string[] {
  if (watchers > maxWatchers || apiConnections > Math.max(maxWatchers, SERVER_LIMITS.watchers)) return [];
  return [
    `The limit of ${openFiles} open files allows only ${apiConnections} connections, with MAX_WATCHERS=${maxWatchers}. For more, raise it (ulimit -n).`,
  ];
}

/** Stands for no limit: the most that Node requests at its start. */
export const MOST_OPEN_FILES = 1_048_576;
const LIMITS_FILE = '/proc/self/limits';

/** Returns the limit of this process, which Node has raised to the hard limit. */
export function openFilesLimit(): number {
  // A report takes tens of milliseconds.
  const limit = existsSync(LIMITS_FILE)
    ? /^Max open files +(\d+)/m.exec(readFileSync(LIMITS_FILE, 'utf8'))?.[1]
    : (process.report.getReport() as { userLimits?: { open_files?: { soft: unknown } } }).userLimits
        ?.open_files?.soft;
  return Number(limit) || MOST_OPEN_FILES;
}
