// While a namespace has the row of a rewind, the requests that could see or change a part of that rewind must wait.
import type { Applied, Command, ReadRequest } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { readNamespace } from '../rows/namespaces';
import { rejected } from '../rows/rejection';
import { rewindKey, rewindOf } from '../rows/rewind-rows';
import type { StateReader } from '../store/state-reader';

/** Leases and streams are no part of a rewind, and expiry only deletes objects that are already invisible. */
const WAITING_COMMANDS: ReadonlySet<Command['kind']> = new Set([
  'write',
  'calls',
  'remove',
  'claim',
  'runs',
  'fork',
  'erasure',
  'rewind',
  'trim',
]);

const READS_WITHOUT_OBJECTS: ReadonlySet<ReadRequest['kind']> = new Set([
  'stream',
  'streams',
  'streamList',
  'lease',
  'leases',
  'erasure',
  'removal',
  'forks',
  'indexes',
  'namespaces',
  'runs',
  'runCounts',
]);

interface NamedCommand {
  readonly kind: Command['kind'];
  readonly ns?: string;
}

export function waitsForRewinds(command: NamedCommand): command is Required<NamedCommand> {
  return WAITING_COMMANDS.has(command.kind);
}

export function isRewinding(reader: StateReader, ns: string): boolean {
  const namespace = readNamespace(reader, ns);
  return namespace !== undefined && reader.get(rewindKey(namespace.number)) !== undefined;
}

export function isReadLocked(reader: StateReader, { kind, ns }: ReadRequest): boolean {
  return isRewinding(reader, ns) && !READS_WITHOUT_OBJECTS.has(kind);
}

/** No idempotency record stores this rejection, so a retry can succeed. */
export function refuseLocked(state: BatchState, command: NamedCommand): Applied | undefined {
  const ns = waitsForRewinds(command) ? state.namespace(command.ns) : undefined;
  return ns && state.rows.get(rewindKey(ns.number)) ? rewindInProgress() : undefined;
}

export function rewindInProgress(): Applied {
  return rejected('not_ready', 'the namespace is being rewound; try again shortly', { retry_after: 1 });
}

/** Whether compaction must keep a commit. A rewind needs all changes after its moment. */
export function isNeededForRewind(reader: StateReader, ns: number, seq: number): boolean {
  return seq > (rewindOf(reader, ns)?.report.atSeq ?? Infinity);
}
