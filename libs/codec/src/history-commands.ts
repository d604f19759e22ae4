import type {
  CommitSeq,
  ErasureCommand,
  ErasureFilter,
  ErasureReport,
  ErasureRoundCommand,
  ErasureStepCommand,
  ForgetCommand,
  ForgottenName,
  ForgottenNamesCommand,
  MemberId,
  NodeConfirmation,
  RemovalCommand,
  TrimCommand,
} from '#contracts';
import type { ByteReader } from './byte-reader';
import type { ByteWriter } from './byte-writer';
import { CodecError } from './codec-error';
import { CommandKind } from './command-format';

/** The commands that remove history of single namespaces; see FORMAT.md, "Commands". */
export type HistoryCommand =
  | TrimCommand
  | ErasureCommand
  | ErasureStepCommand
  | ErasureRoundCommand
  | RemovalCommand
  | ForgetCommand
  | ForgottenNamesCommand;

const HAS_SETTINGS = 1;

export function writeHistoryCommand(writer: ByteWriter, command: HistoryCommand): void {
  if (command.kind === 'erasureRound') return writeRound(writer, command);
  writer.string(command.ns);
  if (command.kind === 'erasure') return writer.string(JSON.stringify(command.filter));
  if (command.kind === 'removal') return writeRemoval(writer, command);
  if (command.kind === 'forget') return writer.varint(command.generation);
  if (command.kind === 'forgottenNames') return writeNames(writer, command.names);
  writer.varint(command.kind === 'trim' ? command.retentionBytes : command.id);
  writer.varint(command.limit);
  writer.varint(command.limitBytes);
  if (command.kind === 'trim' && command.cutoff) {
    writer.varint(command.cutoff.beforeMs);
    writer.varint(command.cutoff.throughSeq);
  }
  if (command.kind === 'erasureStep' && command.report) writer.string(JSON.stringify(command.report));
}

/** Throws {@link CodecError} for any other kind. */
export function readHistoryCommand(kind: number, reader: ByteReader): HistoryCommand {
  switch (kind) {
    case CommandKind.trim:
      return {
        kind: 'trim',
        ns: reader.string(),
        retentionBytes: reader.varint(),
        ...readLimits(reader),
        ...readCutoff(reader),
      };
    case CommandKind.erasure:
      return { kind: 'erasure', ns: reader.string(), filter: parseFilter(reader.string()) };
    case CommandKind.erasureOfKeys:
    case CommandKind.erasureOfStreams:
      return {
        kind: 'erasure',
        ns: reader.string(),
        filter: parseFilter(reader.string()),
        digestsKeys: true,
        ...(kind === CommandKind.erasureOfStreams && { coversStreams: true }),
      };
    case CommandKind.erasureStep:
      return {
        kind: 'erasureStep',
        ns: reader.string(),
        id: reader.varint(),
        ...readLimits(reader),
        ...readReport(reader),
      };
    case CommandKind.erasureRound:
      return {
        kind: 'erasureRound',
        round: reader.varint(),
        costMs: reader.varint(),
        nodes: readNodes(reader),
      };
    case CommandKind.removal:
      return readRemoval(reader);
    case CommandKind.forget:
      return { kind: 'forget', ns: reader.string(), generation: reader.varint() };
    case CommandKind.forgottenNames:
      return { kind: 'forgottenNames', ns: reader.string(), names: readNames(reader) };
    default:
      throw new CodecError(`unknown command kind ${kind}`);
  }
}

function readLimits(reader: ByteReader): Pick<TrimCommand, 'limit' | 'limitBytes'> {
  return { limit: reader.varint(), limitBytes: reader.varint() };
}

function readCutoff(reader: ByteReader): Pick<TrimCommand, 'cutoff'> {
  return reader.remaining === 0 ? {} : { cutoff: { beforeMs: reader.varint(), throughSeq: reader.varint() } };
}

function readReport(reader: ByteReader): Pick<ErasureStepCommand, 'report'> {
  if (reader.remaining === 0) return {};
  const json = reader.string();
  try {
    const report = JSON.parse(json) as ErasureReport;
    if (Array.isArray(report.givenUp) && Array.isArray(report.snapshots ?? [])) return { report };
  } catch {
    // Reported below.
  }
  throw new CodecError('the report of an erasure step is malformed');
}

function parseFilter(json: string): ErasureFilter {
  try {
    return JSON.parse(json) as ErasureFilter;
  } catch {
    throw new CodecError('the filter of an erasure is not JSON');
  }
}

function writeRemoval(writer: ByteWriter, { ends = 0, hasSettings }: RemovalCommand): void {
  writer.varint(ends);
  if (hasSettings) writer.u8(HAS_SETTINGS);
}

function readRemoval(reader: ByteReader): RemovalCommand {
  const command = { kind: 'removal', ns: reader.string(), ends: reader.varint() || undefined } as const;
  if (reader.remaining === 0) return command;
  if (reader.u8() !== HAS_SETTINGS) throw new CodecError('unknown flag of a removal');
  return { hasSettings: true, ...command };
}

function writeNames(writer: ByteWriter, names: readonly ForgottenName[]): void {
  writer.varint(names.length);
  for (const { hash, commitSeq } of names) {
    for (const half of hash) writer.u32(half);
    writer.varint(commitSeq);
  }
}

function readNames(reader: ByteReader): readonly ForgottenName[] {
  const names: ForgottenName[] = [];
  for (let count = reader.varint(); count > 0; count--)
    names.push({ hash: [reader.u32(), reader.u32()], commitSeq: reader.varint() as CommitSeq });
  return names;
}

function writeRound(writer: ByteWriter, { round, costMs, nodes }: ErasureRoundCommand): void {
  writer.varint(round);
  writer.varint(costMs);
  writer.varint(nodes.length);
  for (const { member, name, region, erasedMs = 0 } of nodes) {
    writer.varint(member);
    writer.string(name);
    writer.string(region);
    writer.varint(erasedMs);
  }
}

function readNodes(reader: ByteReader): readonly NodeConfirmation[] {
  const nodes: NodeConfirmation[] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const member = reader.varint() as MemberId;
    nodes.push({
      member,
      name: reader.string(),
      region: reader.string(),
      erasedMs: reader.varint() || undefined,
    });
  }
  return nodes;
}
