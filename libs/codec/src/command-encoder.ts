import {
  type ClaimCommand,
  type BuildCommand,
  type Command,
  type DropNamespaceCommand,
  type ForkCommand,
  type IndexesCommand,
  type LeaseCommand,
  OWNERSHIP_STATES,
  type RemoveCommand,
  type RewindCommand,
  type RewindStepCommand,
  type RulesCommand,
  type RunsCommand,
  type SnapshotCommand,
  type WriteCommand,
} from '#contracts';
import { ByteWriter, sizedLength, varintLength } from './byte-writer';
import { encodeCalls } from './calls-format';
import {
  COMMAND_HEADER_BYTES,
  COMMAND_VERSION,
  CommandKind,
  STAMP_OFFSET,
  guardFlags,
  type Guards,
  guardsLength,
  stringLength,
  writeGuards,
  leaseLength,
  writeLease,
} from './command-format';
import { writeFork, writeMergedStreams } from './forks-format';
import { writeRewind } from './rewinds-format';
import { writeRuns } from './runs-format';
import { streamsLength, writeStreams } from './streams-format';
import { sizeOperations, writeOperations } from './operation-encoder';
import { type HistoryCommand, writeHistoryCommand } from './history-commands';

/**
 * Encodes a command once for the log, the peers and the state machine. FORMAT.md describes the layout. Strings must
 * be well-formed, and numbers must be integers. `tsMs` is the proposer's clock in milliseconds since 1970; see
 * {@link stampCommand}.
 */
export function encodeCommand(command: Command, tsMs: number): Uint8Array {
  switch (command.kind) {
    case 'write':
      return encodeWrite(command, tsMs);
    case 'calls':
      return encodeCalls(command, (bytes) => begin(CommandKind.calls, tsMs, bytes, command));
    case 'lease':
      return encodeLease(command, tsMs);
    case 'remove':
      return encodeRemove(command, tsMs);
    case 'claim':
      return encodeClaim(command, tsMs);
    case 'streams': {
      const writer = begin(CommandKind.streams, tsMs, 1 + streamsLength(command));
      writeStreams(writer, command);
      return writer.finish();
    }
    case 'runs':
      return encodeRuns(command, tsMs);
    case 'expire': {
      const kind = command.servedOnly ? CommandKind.expireServed : CommandKind.expire;
      const writer = begin(kind, tsMs, 1 + varintLength(command.limit));
      writer.varint(command.limit);
      return writer.finish();
    }
    case 'compact': {
      const { retentionMs, retentionCommits, limit } = command;
      const bodyBytes = 1 + varintLength(retentionMs) + varintLength(retentionCommits) + varintLength(limit);
      const kind = command.servedOnly ? CommandKind.compactServed : CommandKind.compact;
      const writer = begin(kind, tsMs, bodyBytes);
      writer.varint(retentionMs);
      writer.varint(retentionCommits);
      writer.varint(limit);
      return writer.finish();
    }
    case 'ownership': {
      const { ns, generation, state, seqFloor } = command;
      const bodyBytes = 2 + sizedLength(ns.length) + varintLength(generation) + varintLength(seqFloor);
      const writer = begin(CommandKind.ownership, tsMs, bodyBytes);
      writer.string(ns);
      writer.varint(generation);
      writer.u8(OWNERSHIP_STATES.indexOf(state));
      writer.varint(seqFloor);
      return writer.finish();
    }
    case 'import': {
      const { ns, generation, rows } = command;
      const bodyBytes = 1 + sizedLength(ns.length) + varintLength(generation) + sizedLength(rows.length);
      const writer = begin(CommandKind.import, tsMs, bodyBytes);
      writer.string(ns);
      writer.varint(generation);
      writer.sized(rows);
      return writer.finish();
    }
    case 'dropNamespace':
      return encodeDropNamespace(command, tsMs);
    case 'trim':
    case 'erasure':
    case 'erasureStep':
    case 'erasureRound':
    case 'removal':
    case 'forget':
    case 'forgottenNames':
      return encodeHistoryCommand(command, tsMs);
    case 'fork':
      return encodeFork(command, tsMs);
    case 'rewind':
    case 'rewindStep':
      return encodeRewind(command, tsMs);
    case 'snapshot':
      return encodeSnapshot(command, tsMs);
    case 'rules':
      return encodeRules(command, tsMs);
    case 'indexes':
      return encodeIndexes(command, tsMs);
    case 'build':
      return encodeBuild(command, tsMs);
  }
}

function encodeRules({ version }: RulesCommand, tsMs: number): Uint8Array {
  const writer = begin(CommandKind.rules, tsMs, 1 + varintLength(version));
  writer.varint(version);
  return writer.finish();
}

function encodeRuns(command: RunsCommand, tsMs: number): Uint8Array {
  const writer = begin(CommandKind.runs, tsMs, 1_024, command);
  writeRuns(writer, command);
  return writer.finish();
}

function encodeFork(command: ForkCommand, tsMs: number): Uint8Array {
  const estimatedBytes = command.entries.reduce((sum, { length }) => sum + sizedLength(length), 512);
  const writer = begin(CommandKind.fork, tsMs, estimatedBytes);
  writeFork(writer, command);
  return writer.finish();
}

function encodeRewind(command: RewindCommand | RewindStepCommand, tsMs: number): Uint8Array {
  const writer = begin(CommandKind[command.kind], tsMs, 64, command.kind === 'rewind' ? command : NO_GUARDS);
  writeRewind(writer, command);
  return writer.finish();
}

function encodeBuild(command: BuildCommand, tsMs: number): Uint8Array {
  const { ns, limit, limitBytes } = command;
  const bodyBytes = 1 + sizedLength(ns.length) + varintLength(limit) + varintLength(limitBytes);
  const writer = begin(CommandKind.build, tsMs, bodyBytes);
  writer.string(ns);
  writer.varint(limit);
  writer.varint(limitBytes);
  return writer.finish();
}

function encodeHistoryCommand(command: HistoryCommand, tsMs: number): Uint8Array {
  const isErasure = command.kind === 'erasure';
  const kind = isErasure && command.digestsKeys ? CommandKind.erasureOfKeys : CommandKind[command.kind];
  const writer = begin(
    isErasure && command.coversStreams ? CommandKind.erasureOfStreams : kind,
    tsMs,
    1,
    isErasure || command.kind === 'removal' ? command : NO_GUARDS,
  );
  writeHistoryCommand(writer, command);
  return writer.finish();
}

function encodeDropNamespace(command: DropNamespaceCommand, tsMs: number): Uint8Array {
  const { ns, limit, from } = command;
  const placeBytes = from === undefined ? 0 : 1 + sizedLength(from.rest.length);
  const bodyBytes = 1 + sizedLength(ns.length) + varintLength(limit) + placeBytes;
  const kind = from === undefined ? CommandKind.dropNamespace : CommandKind.dropNamespaceFrom;
  const writer = begin(kind, tsMs, bodyBytes);
  writer.string(ns);
  writer.varint(limit);
  if (from !== undefined) {
    writer.u8(from.table);
    writer.sized(from.rest);
  }
  return writer.finish();
}

function encodeIndexes({ ns, paths }: IndexesCommand, tsMs: number): Uint8Array {
  let bodyBytes = 1 + sizedLength(ns.length) + varintLength(paths.length);
  for (const path of paths) bodyBytes += stringLength(path);
  const writer = begin(CommandKind.indexes, tsMs, bodyBytes);
  writer.string(ns);
  writer.varint(paths.length);
  for (const path of paths) writer.string(path);
  return writer.finish();
}

function encodeSnapshot({ snapshotId, createdMs, groups }: SnapshotCommand, tsMs: number): Uint8Array {
  let bodyBytes = 1 + stringLength(snapshotId) + 6 + varintLength(groups.length);
  for (const group of groups) bodyBytes += varintLength(group);
  const writer = begin(CommandKind.snapshot, tsMs, bodyBytes);
  writer.string(snapshotId);
  writer.u48(createdMs);
  writer.varint(groups.length);
  for (const group of groups) writer.varint(group);
  return writer.finish();
}

/**
 * Sets the proposal time in place. Must be called before the bytes are passed to the log, because they must not
 * change afterwards.
 */
export function stampCommand(bytes: Uint8Array, tsMs: number): void {
  const writer = new ByteWriter(6);
  writer.u48(tsMs);
  bytes.set(writer.finish(), STAMP_OFFSET);
}

const NO_GUARDS: Guards = {};

/** Writes the header, flags and guards. `bodyBytes` is the length of the flags and of everything after the guards. */
function begin(kind: number, tsMs: number, bodyBytes: number, guards: Guards = NO_GUARDS): ByteWriter {
  const writer = new ByteWriter(COMMAND_HEADER_BYTES + bodyBytes + guardsLength(guards));
  writer.u8(COMMAND_VERSION);
  writer.u8(kind);
  writer.u48(tsMs);
  writer.u8(guardFlags(guards));
  writeGuards(writer, guards);
  return writer;
}

function encodeLease(command: LeaseCommand, tsMs: number): Uint8Array {
  const writer = begin(CommandKind.lease, tsMs, 1 + leaseLength(command), command);
  writeLease(writer, command);
  return writer.finish();
}

function encodeRemove(command: RemoveCommand, tsMs: number): Uint8Array {
  const { ns, objects, streams, hasMore } = command;
  let bodyBytes = 2 + sizedLength(ns.length) + varintLength(objects.length);
  for (const { id, commitSeq } of objects) bodyBytes += varintLength(commitSeq) + stringLength(id);
  const writer = begin(streams ? CommandKind.removeStreams : CommandKind.remove, tsMs, bodyBytes, command);
  writer.string(ns);
  writer.u8(hasMore ? 1 : 0);
  writer.varint(objects.length);
  for (const { id, commitSeq } of objects) {
    writer.varint(commitSeq);
    writer.string(id);
  }
  if (streams) writer.varint(streams.length);
  for (const id of streams ?? []) writer.string(id);
  return writer.finish();
}

function encodeClaim(command: ClaimCommand, tsMs: number): Uint8Array {
  const { ns, owner, ttlMs, candidates } = command;
  let bytes = 1 + sizedLength(ns.length) + stringLength(owner) + varintLength(ttlMs);
  bytes += varintLength(candidates.length);
  for (const { id, commitSeq } of candidates) bytes += stringLength(id) + varintLength(commitSeq);
  const writer = begin(CommandKind.claim, tsMs, bytes, command);
  writer.string(ns);
  writer.string(owner);
  writer.varint(ttlMs);
  writer.varint(candidates.length);
  for (const { id, commitSeq } of candidates) {
    writer.string(id);
    writer.varint(commitSeq);
  }
  return writer.finish();
}

function encodeWrite(command: WriteCommand, tsMs: number): Uint8Array {
  const { ns } = command;
  const operations = sizeOperations(command.operations);
  const kind = command.withShortRecord ? CommandKind.writeWithShortRecord : CommandKind.write;
  const streams = command.merge?.streams;
  const writer = begin(
    streams ? CommandKind.mergeWithStreams : kind,
    tsMs,
    1 + sizedLength(ns.length) + operations.bytes,
    command,
  );
  writer.string(ns);
  writeOperations(writer, operations);
  if (streams) writeMergedStreams(writer, streams);
  return writer.finish();
}
