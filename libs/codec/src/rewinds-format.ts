import type { RewindCommand, RewindRefusal, RewindStepCommand } from '#contracts';
import type { ByteReader } from './byte-reader';
import type { ByteWriter } from './byte-writer';
import { CodecError } from './codec-error';
import type { Guards } from './command-format';

/** See FORMAT.md, "Rewinds". */
export function writeRewind(writer: ByteWriter, command: RewindCommand | RewindStepCommand): void {
  writer.string(command.ns);
  if (command.kind === 'rewindStep') {
    writer.varint(command.undoSeq);
    writer.string(command.verdict === undefined ? '' : JSON.stringify(command.verdict));
    return;
  }
  writer.u8(Number(command.atSeq !== undefined));
  if (command.atSeq !== undefined) writer.varint(command.atSeq);
}

export function readRewind(reader: ByteReader, { idempotency, provenance }: Guards): RewindCommand {
  if (!idempotency) throw new CodecError('a rewind lacks its idempotency key');
  const ns = reader.string();
  const atSeq = reader.u8() === 0 ? undefined : reader.varint();
  return { kind: 'rewind', ns, atSeq, idempotency, provenance };
}

export function readRewindStep(reader: ByteReader): RewindStepCommand {
  return {
    kind: 'rewindStep',
    ns: reader.string(),
    undoSeq: reader.varint(),
    verdict: parseVerdict(reader.string()),
  };
}

function parseVerdict(json: string): RewindStepCommand['verdict'] {
  if (json === '') return undefined;
  try {
    const verdict = JSON.parse(json) as 'fits' | RewindRefusal;
    if (verdict === 'fits' || typeof verdict.detail === 'string') return verdict;
  } catch {
    // Reported below.
  }
  throw new CodecError('the verdict of a rewind is malformed');
}
