import type { AppendCall, Call, CallOutcome, CallsCommand } from '#contracts';
import type { ByteReader } from './byte-reader';
import type { ByteWriter } from './byte-writer';
import { CodecError } from './codec-error';
import {
  CommandFlag,
  guardFlags,
  type Guards,
  guardsLength,
  readGuards,
  writeGuards,
} from './command-format';
import { decodeOutcome, encodeOutcome } from './messages';
import { decodeOperation, type WriteView, writeView } from './operation-decoder';
import { sizeOperations, writeOperations } from './operation-encoder';
import { FIELD_BYTES, readAppend, writeAppend } from './streams-format';

/** The constants of FORMAT.md, "Calls". */
const CallKind = { write: 1, append: 2 } as const;
const KIND_BITS = 0x3f;
const SKIPPED = 0x40;
const DECIDED = 0x80;
const WRITE_FLAGS = CommandFlag.fence | CommandFlag.provenance;
/** Part of the format, so it must not follow a change of `LIMITS.writeBytes`. */
const BUDGET_BYTES = 9_437_184;

export interface CallView {
  readonly call: WriteView | AppendCall;
  readonly decided: CallOutcome | undefined;
}

export interface CallsView extends Omit<CallsCommand, 'calls'> {
  readonly tsMs: number;
  readonly calls: readonly CallView[];
}

/** Writes the fields of the kind into the writer that `begin` returns for their estimated length. */
export function encodeCalls({ ns, calls }: CallsCommand, begin: (bytes: number) => ByteWriter): Uint8Array {
  let bytes = ns.length + 8;
  const sized = calls.map((call) => {
    const operations = sizeOperations(call.kind === 'write' ? call.operations : []);
    bytes +=
      call.kind === 'write'
        ? 2 + guardsLength(call) + operations.bytes
        : FIELD_BYTES + call.operation.data.length;
    return { call, operations };
  });
  const writer = begin(bytes);
  writer.string(ns);
  writer.varint(calls.length);
  for (const { call, operations } of sized) {
    const { decided } = call;
    writer.u8(CallKind[call.kind] | (decided ? (decided.kind === 'skipped' ? SKIPPED : DECIDED) : 0));
    if (decided && decided.kind !== 'skipped') writer.sized(encodeOutcome(decided));
    if (call.kind === 'append') {
      writer.string(call.operation.id);
      writeAppend(writer, call.operation);
    } else {
      const guards: Guards = { fence: call.fence, provenance: call.provenance };
      writer.u8(guardFlags(guards));
      writeGuards(writer, guards);
      writeOperations(writer, operations);
    }
  }
  return writer.finish();
}

export function viewCalls(reader: ByteReader, tsMs: number, { idempotency }: Guards): CallsView {
  const ns = reader.string();
  const calls: CallView[] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const head = reader.u8();
    const decided = readDecided(reader, head & ~KIND_BITS);
    const kind = head & KIND_BITS;
    if (kind === CallKind.write) calls.push({ call: viewWrite(reader, ns, tsMs), decided });
    else if (kind === CallKind.append)
      calls.push({ call: { kind: 'append', operation: readAppend(reader, reader.string()) }, decided });
    else throw new CodecError(`unknown kind ${kind} of a call`);
  }
  return { kind: 'calls', tsMs, ns, calls, idempotency };
}

function readDecided(reader: ByteReader, flags: number): CallOutcome | undefined {
  if (flags === 0) return undefined;
  if (flags === SKIPPED) return { kind: 'skipped' };
  if (flags === DECIDED) return decodeOutcome(reader.sized());
  throw new CodecError('a call is both skipped and decided');
}

function viewWrite(reader: ByteReader, ns: string, tsMs: number): WriteView {
  const flags = reader.u8();
  if (flags & ~WRITE_FLAGS) throw new CodecError(`unknown flags 0x${flags.toString(16)} of a call`);
  const { fence, provenance } = readGuards(flags, reader);
  const guards: Guards = {
    idempotency: undefined,
    fence,
    budgetBytes: BUDGET_BYTES,
    withCreatedAt: true,
    countsHistory: true,
    provenance,
    merge: undefined,
  };
  return writeView(reader, { tsMs, ns }, guards, false);
}

export function decodeCalls({ ns, calls, idempotency }: CallsView): CallsCommand {
  return { kind: 'calls', ns, calls: calls.map(decodeCall), idempotency };
}

function decodeCall({ call, decided }: CallView): Call {
  if (call.kind === 'append') return { kind: 'append', operation: call.operation, decided };
  const { bytes, fence, provenance } = call;
  const operations = call.operations.map((operation) => decodeOperation(bytes, operation));
  return { kind: 'write', operations, fence, provenance, decided };
}
