import {
  groupId,
  OWNERSHIP_STATES,
  type BuildCommand,
  type ObjectVersion,
  type ClaimCommand,
  type Command,
  type CommitSeq,
  type CompactCommand,
  type DropNamespaceCommand,
  type ErasureCommand,
  type ExpireCommand,
  type ForkCommand,
  type IdempotencyKey,
  type IndexesCommand,
  type LeaseCommand,
  type RemovalCommand,
  type RemoveCommand,
  type RewindCommand,
  type RewindStepCommand,
  type RulesCommand,
  type RunsCommand,
  type SnapshotCommand,
  type StreamsCommand,
  type OwnershipState,
} from '#contracts';
import { ByteReader } from './byte-reader';
import { type CallsView, decodeCalls, viewCalls } from './calls-format';
import { CodecError } from './codec-error';
import {
  COMMAND_HEADER_BYTES,
  COMMAND_VERSION,
  CommandFlag,
  CommandKind,
  STAMP_OFFSET,
  type Guards,
  readGuards,
  readLease,
} from './command-format';
import { readFork, readMergedStreams } from './forks-format';
import { readRewind, readRewindStep } from './rewinds-format';
import { readRuns } from './runs-format';
import { readStreams } from './streams-format';
import { decodeOperation, refuseExtensions, writeView, type WriteView } from './operation-decoder';
import { type HistoryCommand, readHistoryCommand } from './history-commands';

/** A command as the state machine reads it. Strings that the state machine may not need stay encoded. */
export type CommandView =
  | WriteView
  | CallsView
  | (LeaseCommand & { readonly tsMs: number })
  | (RemoveCommand & { readonly tsMs: number })
  | (ClaimCommand & { readonly tsMs: number })
  | (StreamsCommand & { readonly tsMs: number })
  | (RunsCommand & { readonly tsMs: number })
  | (HistoryCommand & { readonly tsMs: number })
  | (ForkCommand & { readonly tsMs: number })
  | ((RewindCommand | RewindStepCommand) & { readonly tsMs: number })
  | (ExpireCommand & { readonly tsMs: number })
  | (CompactCommand & { readonly tsMs: number })
  | {
      readonly kind: 'ownership';
      readonly tsMs: number;
      readonly ns: string;
      readonly generation: number;
      readonly state: OwnershipState;
      readonly seqFloor: CommitSeq;
    }
  | {
      readonly kind: 'import';
      readonly tsMs: number;
      readonly ns: string;
      readonly generation: number;
      readonly rows: Uint8Array;
    }
  | (DropNamespaceCommand & { readonly tsMs: number })
  | { readonly kind: 'snapshot'; readonly tsMs: number; readonly command: SnapshotCommand }
  | (RulesCommand & { readonly tsMs: number })
  | (IndexesCommand & { readonly tsMs: number })
  | (BuildCommand & { readonly tsMs: number });

const WRITE_FLAGS =
  CommandFlag.idempotency |
  CommandFlag.fence |
  CommandFlag.budget |
  CommandFlag.createdAt |
  CommandFlag.countsHistory |
  CommandFlag.provenance;

/** Flags that each kind of command supports. */
const KNOWN_FLAGS: Readonly<Record<number, number>> = {
  [CommandKind.write]: WRITE_FLAGS | CommandFlag.merge,
  [CommandKind.writeWithShortRecord]: WRITE_FLAGS,
  [CommandKind.mergeWithStreams]: WRITE_FLAGS | CommandFlag.merge,
  [CommandKind.erasureOfStreams]: CommandFlag.idempotency | CommandFlag.provenance,
  [CommandKind.erasure]: CommandFlag.idempotency | CommandFlag.provenance,
  [CommandKind.erasureOfKeys]: CommandFlag.idempotency | CommandFlag.provenance,
  [CommandKind.removal]: CommandFlag.provenance,
  [CommandKind.calls]: CommandFlag.idempotency,
  [CommandKind.lease]: CommandFlag.idempotency,
  [CommandKind.remove]: CommandFlag.idempotency | CommandFlag.fence | CommandFlag.provenance,
  [CommandKind.removeStreams]: CommandFlag.idempotency | CommandFlag.fence | CommandFlag.provenance,
  [CommandKind.claim]: CommandFlag.idempotency | CommandFlag.provenance,
  [CommandKind.rewind]: CommandFlag.idempotency | CommandFlag.provenance,
  [CommandKind.runs]: CommandFlag.idempotency | CommandFlag.provenance,
};

/** Reads a command without decoding its strings. Throws {@link CodecError} if this version can't read it. */
export function viewCommand(bytes: Uint8Array): CommandView {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  if (version !== COMMAND_VERSION) throw new CodecError(`unsupported command version ${version}`);
  const kind = reader.u8();
  const tsMs = reader.u48();
  const flags = reader.u8();
  const known = KNOWN_FLAGS[kind] ?? 0;
  refuseExtensions(flags, flags & CommandFlag.extensions, flags & ~known, reader);
  const guards = readGuards(flags, reader);
  let view: CommandView;
  if (kind === CommandKind.write || kind === CommandKind.writeWithShortRecord) {
    const ns = reader.string();
    view = writeView(reader, { tsMs, ns }, guards, kind === CommandKind.writeWithShortRecord);
  } else if (kind === CommandKind.mergeWithStreams) {
    view = viewMerge(reader, tsMs, guards);
  } else if (kind === CommandKind.calls) {
    view = viewCalls(reader, tsMs, guards);
  } else if (kind === CommandKind.lease) {
    const { idempotency } = guards;
    view = { kind: 'lease', tsMs, idempotency, ...readLease(reader) };
  } else if (kind === CommandKind.remove || kind === CommandKind.removeStreams) {
    view = { tsMs, ...guards, ...readRemove(kind, reader) };
  } else if (kind === CommandKind.claim) {
    const { idempotency, provenance } = guards;
    view = { tsMs, idempotency, provenance, ...readClaim(reader) };
  } else if (kind === CommandKind.streams) {
    view = { tsMs, ...readStreams(reader) };
  } else if (kind === CommandKind.runs) {
    const { idempotency, provenance } = guards;
    view = { tsMs, idempotency, provenance, ...readRuns(reader) };
  } else if (kind === CommandKind.fork) {
    view = { tsMs, ...readFork(reader) };
  } else if (kind === CommandKind.rewind) {
    view = { tsMs, ...readRewind(reader, guards) };
  } else if (kind === CommandKind.rewindStep) {
    view = { tsMs, ...readRewindStep(reader) };
  } else if (kind === CommandKind.expire || kind === CommandKind.expireServed) {
    const scope = scopeOf(kind === CommandKind.expireServed);
    view = { kind: 'expire', tsMs, limit: reader.varint(), ...scope };
  } else if (kind === CommandKind.compact || kind === CommandKind.compactServed) {
    const scope = scopeOf(kind === CommandKind.compactServed);
    const retentionMs = reader.varint();
    const retentionCommits = reader.varint();
    view = { kind: 'compact', tsMs, retentionMs, retentionCommits, limit: reader.varint(), ...scope };
  } else if (kind === CommandKind.ownership) {
    const ns = reader.string();
    const generation = reader.varint();
    const state = ownershipState(reader.u8());
    view = { kind: 'ownership', tsMs, ns, generation, state, seqFloor: reader.varint() as CommitSeq };
  } else if (kind === CommandKind.import) {
    const ns = reader.string();
    const generation = reader.varint();
    view = { kind: 'import', tsMs, ns, generation, rows: reader.sized() };
  } else if (kind === CommandKind.dropNamespace) {
    view = { kind: 'dropNamespace', tsMs, ns: reader.string(), limit: reader.varint() };
  } else if (kind === CommandKind.dropNamespaceFrom) {
    const ns = reader.string();
    const limit = reader.varint();
    view = { kind: 'dropNamespace', tsMs, ns, limit, from: { table: reader.u8(), rest: reader.sized() } };
  } else if (kind === CommandKind.snapshot) {
    view = { kind: 'snapshot', tsMs, command: readSnapshot(reader) };
  } else if (kind === CommandKind.rules) {
    view = { kind: 'rules', tsMs, version: reader.varint() };
  } else if (kind === CommandKind.indexes) {
    view = { ...readIndexes(reader), tsMs };
  } else if (kind === CommandKind.build) {
    const ns = reader.string();
    const limit = reader.varint();
    view = { kind: 'build', tsMs, ns, limit, limitBytes: reader.varint() };
  } else {
    view = { tsMs, ...presentGuards(guards), ...readHistoryCommand(kind, reader) };
  }
  reader.expectEnd('a command');
  return view;
}

function viewMerge(reader: ByteReader, tsMs: number, guards: Guards): WriteView {
  if (!guards.merge) throw new CodecError('a merge lacks the name of its fork');
  const write = writeView(reader, { tsMs, ns: reader.string() }, guards, false);
  return { ...write, merge: { ...guards.merge, streams: readMergedStreams(reader) } };
}

function scopeOf(servedOnly = false): { readonly servedOnly?: true } {
  return servedOnly ? { servedOnly } : {};
}

const CLIENT_KINDS: ReadonlySet<number | undefined> = new Set([
  CommandKind.write,
  CommandKind.writeWithShortRecord,
  CommandKind.mergeWithStreams,
  CommandKind.calls,
  CommandKind.lease,
  CommandKind.remove,
  CommandKind.removeStreams,
  CommandKind.claim,
  CommandKind.erasure,
  CommandKind.erasureOfKeys,
  CommandKind.erasureOfStreams,
  CommandKind.streams,
  CommandKind.runs,
  CommandKind.fork,
  CommandKind.rewind,
]);

const GROUP_WIDE: ReadonlySet<number | undefined> = new Set([
  CommandKind.expire,
  CommandKind.expireServed,
  CommandKind.compact,
  CommandKind.compactServed,
  CommandKind.erasureRound,
  CommandKind.snapshot,
  CommandKind.rules,
]);

/**
 * Returns the namespace of a command, and whether it is a client's write. Returns `undefined` for a command on the
 * whole group. A leader uses this to decide whether its group accepts the command.
 */
export function commandNamespace(
  bytes: Uint8Array,
): { readonly ns: string; readonly isWrite: boolean } | undefined {
  const kind = bytes[1];
  if (GROUP_WIDE.has(kind)) return undefined;
  const reader = new ByteReader(bytes, COMMAND_HEADER_BYTES);
  readGuards(reader.u8(), reader);
  const isWrite = CLIENT_KINDS.has(kind);
  return { ns: reader.string(), isWrite };
}

/** Returns the idempotency key of a command with its namespace, without reading the rest. */
export function idempotencyKeyIn(bytes: Uint8Array): (IdempotencyKey & { readonly ns: string }) | undefined {
  if (GROUP_WIDE.has(bytes[1])) return undefined;
  const reader = new ByteReader(bytes, COMMAND_HEADER_BYTES);
  const { idempotency } = readGuards(reader.u8(), reader);
  return idempotency && { ns: reader.string(), ...idempotency };
}

const ERASING_KINDS: ReadonlySet<number | undefined> = new Set([
  CommandKind.erasure,
  CommandKind.erasureOfKeys,
  CommandKind.erasureOfStreams,
  CommandKind.removal,
]);

/** Returns the request for an erasure or a removal. Reads only the kind of any other command. */
export function erasureIn(
  bytes: Uint8Array,
): { readonly command: ErasureCommand | RemovalCommand; readonly tsMs: number } | undefined {
  if (!ERASING_KINDS.has(bytes[1])) return undefined;
  const { command, tsMs } = decodeCommand(bytes);
  const isRequest = command.kind === 'erasure' || (command.kind === 'removal' && command.ends === undefined);
  return isRequest ? { command, tsMs } : undefined;
}

/** The proposal time of a command, in milliseconds since 1970. */
export function commandTime(bytes: Uint8Array): number {
  return new ByteReader(bytes, STAMP_OFFSET, COMMAND_HEADER_BYTES).u48();
}

/** Reverses `encodeCommand`. Throws {@link CodecError} if this version can't read the command. */
export function decodeCommand(bytes: Uint8Array): { readonly command: Command; readonly tsMs: number } {
  const view = viewCommand(bytes);
  const { tsMs } = view;
  switch (view.kind) {
    case 'write': {
      const operations = view.operations.map((operation) => decodeOperation(bytes, operation));
      const command = { kind: 'write', ns: view.ns, operations, ...presentGuards(view) } as const;
      return { command: view.withShortRecord ? { ...command, withShortRecord: true } : command, tsMs };
    }
    case 'calls':
      return { command: decodeCalls(view), tsMs };
    case 'lease': {
      const { ns, action, key, owner, token, ttlMs, idempotency } = view;
      const command: LeaseCommand = {
        kind: 'lease',
        ns,
        action,
        key,
        owner,
        ...(token === undefined ? {} : { token }),
        ...(ttlMs === undefined ? {} : { ttlMs }),
        ...(idempotency ? { idempotency } : {}),
      };
      return { command, tsMs };
    }
    case 'remove': {
      const { kind, ns, objects, streams, hasMore } = view;
      return { command: { kind, ns, objects, streams, hasMore, ...presentGuards(view) }, tsMs };
    }
    case 'claim': {
      const { kind, ns, owner, ttlMs, candidates } = view;
      return { command: { kind, ns, owner, ttlMs, candidates, ...presentGuards(view) }, tsMs };
    }
    case 'streams':
      return { command: { kind: 'streams', ns: view.ns, operations: view.operations }, tsMs };
    case 'runs':
      return { command: { kind: 'runs', ns: view.ns, action: view.action, ...presentGuards(view) }, tsMs };
    case 'fork':
      return { command: { kind: 'fork', ns: view.ns, step: view.step, entries: view.entries }, tsMs };
    case 'expire':
      return { command: { kind: 'expire', limit: view.limit, ...scopeOf(view.servedOnly) }, tsMs };
    case 'compact': {
      const { retentionMs, retentionCommits, limit, servedOnly } = view;
      const command = { kind: 'compact', retentionMs, retentionCommits, limit } as const;
      return { command: { ...command, ...scopeOf(servedOnly) }, tsMs };
    }
    case 'ownership': {
      const { ns, generation, state, seqFloor } = view;
      return { command: { kind: 'ownership', ns, generation, state, seqFloor }, tsMs };
    }
    case 'import':
      return {
        command: { kind: 'import', ns: view.ns, generation: view.generation, rows: view.rows },
        tsMs,
      };
    case 'dropNamespace': {
      const { ns, limit, from } = view;
      return { command: { kind: 'dropNamespace', ns, limit, ...(from === undefined ? {} : { from }) }, tsMs };
    }
    case 'build':
    case 'rewind':
    case 'rewindStep':
    case 'trim':
    case 'erasure':
    case 'erasureStep':
    case 'erasureRound':
    case 'removal':
    case 'forget':
    case 'forgottenNames':
    case 'rules': {
      const { tsMs: time, ...command } = view;
      return { command, tsMs: time };
    }
    case 'snapshot':
      return { command: view.command, tsMs };
    case 'indexes':
      return { command: { kind: 'indexes', ns: view.ns, paths: view.paths }, tsMs };
  }
}

function presentGuards({
  idempotency,
  fence,
  budgetBytes,
  withCreatedAt,
  countsHistory,
  provenance,
  merge,
}: Guards): Guards {
  const guards = Object.entries({
    idempotency,
    fence,
    budgetBytes,
    withCreatedAt,
    countsHistory,
    provenance,
    merge,
  });
  return Object.fromEntries(guards.filter(([, value]) => value !== undefined));
}

function readClaim(reader: ByteReader): ClaimCommand {
  const ns = reader.string();
  const owner = reader.string();
  const ttlMs = reader.varint();
  const candidates: ObjectVersion[] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const id = reader.string();
    candidates.push({ id, commitSeq: reader.varint() as CommitSeq });
  }
  return { kind: 'claim', ns, owner, ttlMs, candidates };
}

function readSnapshot(reader: ByteReader): SnapshotCommand {
  const snapshotId = reader.string();
  const createdMs = reader.u48();
  const groups: SnapshotCommand['groups'][number][] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const group = reader.varint();
    if (group > 0xffff_ffff) throw new CodecError(`group ${group} is out of range`);
    groups.push(groupId(group));
  }
  return { kind: 'snapshot', snapshotId, createdMs, groups };
}

function readRemove(kind: number, reader: ByteReader): RemoveCommand {
  const ns = reader.string();
  const hasMore = reader.u8() !== 0;
  const objects: RemoveCommand['objects'][number][] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const commitSeq = reader.varint() as CommitSeq;
    objects.push({ id: reader.string(), commitSeq });
  }
  if (kind === CommandKind.remove) return { kind: 'remove', ns, objects, hasMore };
  const streams: string[] = [];
  for (let count = reader.varint(); count > 0; count--) streams.push(reader.string());
  return { kind: 'remove', ns, objects, streams, hasMore };
}

function readIndexes(reader: ByteReader): IndexesCommand {
  const ns = reader.string();
  const paths: string[] = [];
  for (let count = reader.varint(); count > 0; count--) paths.push(reader.string());
  return { kind: 'indexes', ns, paths };
}

function ownershipState(code: number): OwnershipState {
  const state = OWNERSHIP_STATES[code];
  if (state === undefined) throw new CodecError(`unknown ownership state ${code}`);
  return state;
}
