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
  type ExpireCommand,
  type ForkCommand,
  type IndexesCommand,
  type LeaseCommand,
  type Operation,
  type RemoveCommand,
  type SnapshotCommand,
  type StreamsCommand,
  type Tags,
  type OwnershipState,
} from '#contracts';
import { ByteReader } from './byte-reader';
import { CodecError } from './codec-error';
import {
  COMMAND_HEADER_BYTES,
  COMMAND_VERSION,
  CommandFlag,
  CommandKind,
  OperationFlag,
  OperationKind,
  PatchFormat,
  STAMP_OFFSET,
  type Guards,
  readGuards,
  readLease,
} from './command-format';
import { readFork } from './forks-format';
import { readStreams } from './streams-format';
import { decodeUtf8 } from './utf8';
import { type HistoryCommand, readHistoryCommand } from './history-commands';

/** Bytes `start` (inclusive) to `end` (exclusive) of a command. */
export interface Span {
  readonly start: number;
  readonly end: number;
}

/** A put operation. Its strings are not decoded; they are spans of the command's bytes. */
export interface PutView {
  readonly op: 'put';
  readonly ifMatch: number | undefined;
  readonly ifNoneMatch: boolean;
  readonly id: Span;
  readonly type: Span;
  readonly ttlSeconds: number | undefined;
  readonly notBeforeMs: number | undefined;
  readonly attempts: number | undefined;
  /** The number of tags, then key and value of each, sorted by the bytes of the keys. See FORMAT.md, "Commands". */
  readonly tags: Span;
  /** The number of parents, then each parent. */
  readonly parents: Span;
  /** The JSON text of the body. */
  readonly body: Span;
  /** From the id to the body: the content section of FORMAT.md. */
  readonly content: Span;
}

export interface DeleteView {
  readonly op: 'delete';
  readonly ifMatch: number | undefined;
  readonly ifNoneMatch: boolean;
  readonly id: Span;
}

export interface PatchView {
  readonly op: 'patch';
  readonly ifMatch: number | undefined;
  readonly ifNoneMatch: boolean;
  readonly id: Span;
  readonly format: 'merge' | 'json';
  readonly limitBytes: number;
  /** The JSON text of the patch. */
  readonly patch: Span;
}

export interface CheckView {
  readonly op: 'check';
  readonly ifMatch: number | undefined;
  readonly ifNoneMatch: boolean;
  readonly id: Span;
}

export type OperationView = PutView | DeleteView | PatchView | CheckView;

/** A command as the state machine reads it. Strings that the state machine may not need stay encoded. */
export type CommandView =
  | (Guards & {
      readonly kind: 'write';
      readonly tsMs: number;
      readonly ns: string;
      readonly bytes: Uint8Array;
      readonly operations: readonly OperationView[];
    })
  | (LeaseCommand & { readonly tsMs: number })
  | (RemoveCommand & { readonly tsMs: number })
  | (ClaimCommand & { readonly tsMs: number })
  | (StreamsCommand & { readonly tsMs: number })
  | (HistoryCommand & { readonly tsMs: number })
  | (ForkCommand & { readonly tsMs: number })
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
  | (IndexesCommand & { readonly tsMs: number })
  | (BuildCommand & { readonly tsMs: number });

/** Flags that each kind of command supports. */
const KNOWN_FLAGS: Readonly<Record<number, number>> = {
  [CommandKind.write]:
    CommandFlag.idempotency |
    CommandFlag.fence |
    CommandFlag.budget |
    CommandFlag.merge |
    CommandFlag.createdAt |
    CommandFlag.countsHistory |
    CommandFlag.provenance,
  [CommandKind.erasure]: CommandFlag.idempotency | CommandFlag.provenance,
  [CommandKind.erasureOfKeys]: CommandFlag.idempotency | CommandFlag.provenance,
  [CommandKind.lease]: CommandFlag.idempotency,
  [CommandKind.remove]: CommandFlag.idempotency | CommandFlag.fence | CommandFlag.provenance,
  [CommandKind.removeStreams]: CommandFlag.idempotency | CommandFlag.fence | CommandFlag.provenance,
  [CommandKind.claim]: CommandFlag.idempotency | CommandFlag.provenance,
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
  if (kind === CommandKind.write) {
    const ns = reader.string();
    const operations: OperationView[] = [];
    for (let count = reader.varint(); count > 0; count--) operations.push(viewOperation(reader));
    view = { kind: 'write', tsMs, ns, bytes, operations, ...guards };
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
  } else if (kind === CommandKind.fork) {
    view = { tsMs, ...readFork(reader) };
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

function scopeOf(servedOnly = false): { readonly servedOnly?: true } {
  return servedOnly ? { servedOnly } : {};
}

const CLIENT_KINDS: ReadonlySet<number | undefined> = new Set([
  CommandKind.write,
  CommandKind.lease,
  CommandKind.remove,
  CommandKind.removeStreams,
  CommandKind.claim,
  CommandKind.erasure,
  CommandKind.erasureOfKeys,
  CommandKind.streams,
  CommandKind.fork,
]);

const GROUP_WIDE: ReadonlySet<number | undefined> = new Set([
  CommandKind.expire,
  CommandKind.expireServed,
  CommandKind.compact,
  CommandKind.compactServed,
  CommandKind.erasureRound,
  CommandKind.snapshot,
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
      return { command: { kind: 'write', ns: view.ns, operations, ...presentGuards(view) }, tsMs };
    }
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
    case 'trim':
    case 'erasure':
    case 'erasureStep':
    case 'erasureRound': {
      const { tsMs: time, ...command } = view;
      return { command, tsMs: time };
    }
    case 'snapshot':
      return { command: view.command, tsMs };
    case 'indexes':
      return { command: { kind: 'indexes', ns: view.ns, paths: view.paths }, tsMs };
    case 'build': {
      const { ns, limit, limitBytes } = view;
      return { command: { kind: 'build', ns, limit, limitBytes }, tsMs };
    }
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

/** Reads a tags section. The result has no prototype, because a key may be `__proto__`. */
export function readTags(reader: ByteReader): Tags {
  const tags = Object.create(null) as Record<string, string>;
  for (let count = reader.varint(); count > 0; count--) {
    const key = reader.string();
    tags[key] = reader.string();
  }
  return tags;
}

const CONDITION_FLAGS = OperationFlag.ifMatch | OperationFlag.ifNoneMatch;
const PUT_FLAGS = CONDITION_FLAGS | OperationFlag.notBefore | OperationFlag.attempts;

function viewOperation(reader: ByteReader): OperationView {
  const kind = reader.u8();
  const flags = reader.u8();
  const known = kind === OperationKind.put ? PUT_FLAGS : CONDITION_FLAGS;
  const ifMatch = flags & OperationFlag.ifMatch ? reader.varint() : undefined;
  const ifNoneMatch = (flags & OperationFlag.ifNoneMatch) !== 0;
  const notBeforeMs = flags & known & OperationFlag.notBefore ? reader.varint() : undefined;
  const attempts = flags & known & OperationFlag.attempts ? reader.varint() : undefined;
  refuseExtensions(flags, flags & OperationFlag.extensions, flags & ~known, reader);
  const contentStart = reader.position;
  const id = skipSized(reader);
  if (kind === OperationKind.delete) return { op: 'delete', ifMatch, ifNoneMatch, id };
  if (kind === OperationKind.check) return { op: 'check', ifMatch, ifNoneMatch, id };
  if (kind === OperationKind.patch) {
    const format = patchFormat(reader.u8());
    const limitBytes = reader.varint();
    return { op: 'patch', ifMatch, ifNoneMatch, id, format, limitBytes, patch: skipSized(reader) };
  }
  if (kind !== OperationKind.put) throw new CodecError(`unknown operation kind ${kind}`);
  const type = skipSized(reader);
  const timeToLive = reader.varint();
  const tags = skipList(reader, 2);
  const parents = skipList(reader, 1);
  const body = skipSized(reader);
  const content = { start: contentStart, end: reader.position };
  const ttlSeconds = timeToLive === 0 ? undefined : timeToLive - 1;
  return {
    op: 'put',
    ifMatch,
    ifNoneMatch,
    notBeforeMs,
    attempts,
    id,
    type,
    ttlSeconds,
    tags,
    parents,
    body,
    content,
  };
}

function patchFormat(number: number): 'merge' | 'json' {
  if (number === PatchFormat.merge) return 'merge';
  if (number === PatchFormat.json) return 'json';
  throw new CodecError(`unknown patch format ${number}`);
}

/**
 * Rejects unknown flags and extensions. They change the meaning of a command, so ignoring them would make replicas of
 * different versions diverge.
 */
function refuseExtensions(flags: number, extensions: number, unknown: number, reader: ByteReader): void {
  if (unknown === 0) return;
  if (extensions === 0 || unknown !== extensions)
    throw new CodecError(`unknown flags 0x${flags.toString(16)}`);
  const block = new ByteReader(reader.sized());
  while (block.remaining > 0) throw new CodecError(`unknown extension ${block.varint()}`);
}

function skipSized(reader: ByteReader): Span {
  const length = reader.varint();
  const start = reader.advance(length);
  return { start, end: start + length };
}

function skipList(reader: ByteReader, stringsEach: number): Span {
  const start = reader.position;
  for (let count = reader.varint() * stringsEach; count > 0; count--) reader.advance(reader.varint());
  return { start, end: reader.position };
}

function decodeOperation(bytes: Uint8Array, view: OperationView): Operation {
  const id = decodeUtf8(bytes, view.id.start, view.id.end);
  const conditions = {
    ...(view.ifMatch === undefined ? {} : { ifMatch: view.ifMatch as CommitSeq }),
    ...(view.ifNoneMatch ? { ifNoneMatch: true } : {}),
  };
  if (view.op === 'delete' || view.op === 'check') return { op: view.op, id, ...conditions };
  if (view.op === 'patch') {
    const { format, limitBytes, patch } = view;
    const patchJson = decodeUtf8(bytes, patch.start, patch.end);
    return { op: 'patch', id, ...conditions, format, patchJson, limitBytes };
  }
  const parents: string[] = [];
  const reader = new ByteReader(bytes, view.parents.start, view.parents.end);
  for (let count = reader.varint(); count > 0; count--) parents.push(reader.string());
  return {
    op: 'put',
    id,
    ...conditions,
    type: decodeUtf8(bytes, view.type.start, view.type.end),
    bodyJson: decodeUtf8(bytes, view.body.start, view.body.end),
    tags: readTags(new ByteReader(bytes, view.tags.start, view.tags.end)),
    ...(view.ttlSeconds === undefined ? {} : { ttlSeconds: view.ttlSeconds }),
    parents,
    ...(view.notBeforeMs === undefined ? {} : { notBeforeMs: view.notBeforeMs }),
    ...(view.attempts === undefined ? {} : { attempts: view.attempts }),
  };
}
