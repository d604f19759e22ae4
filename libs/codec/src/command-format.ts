import type { Fence, IdempotencyKey, LeaseCommand, MergeMark, Provenance } from '#contracts';
import type { ByteReader } from './byte-reader';
import { CodecError } from './codec-error';
import { type ByteWriter, sizedLength, varintLength } from './byte-writer';
import { readMergeMark, writeMergeMark } from './forks-format';
import { utf8Length } from './utf8';

/** The constants of FORMAT.md, "Commands". */
export const COMMAND_VERSION = 1;
/** Offset of the proposal time. It is fixed, so that a leader can stamp a command that another node encoded. */
export const STAMP_OFFSET = 2;
/** Version, kind and time. */
export const COMMAND_HEADER_BYTES = 8;

export const CommandKind = {
  write: 1,
  expire: 2,
  compact: 3,
  lease: 4,
  expireServed: 5,
  compactServed: 6,
  remove: 8,
  claim: 7,
  streams: 9,
  removeStreams: 11,
  calls: 12,
  writeWithShortRecord: 13,
  mergeWithStreams: 14,
  runs: 15,
  fork: 48,
  rewind: 52,
  rewindStep: 53,
  snapshot: 16,
  rules: 17,
  ownership: 24,
  import: 25,
  dropNamespace: 26,
  dropNamespaceFrom: 27,
  indexes: 32,
  build: 33,
  trim: 40,
  erasure: 41,
  erasureStep: 42,
  erasureRound: 43,
  erasureOfKeys: 44,
  erasureOfStreams: 45,
  removal: 46,
  forget: 47,
  forgottenNames: 54,
} as const;
export const OperationKind = { put: 1, delete: 2, patch: 3, check: 4 } as const;

/** Flags of an operation. Readers reject flags that they don't support. */
export const OperationFlag = {
  ifMatch: 0x01,
  ifNoneMatch: 0x02,
  notBefore: 0x04,
  attempts: 0x08,
  copied: 0x10,
  extensions: 0x80,
} as const;
/** Flags of a command. */
export const CommandFlag = {
  idempotency: 0x01,
  fence: 0x02,
  budget: 0x04,
  createdAt: 0x08,
  provenance: 0x10,
  countsHistory: 0x20,
  merge: 0x40,
  extensions: 0x80,
} as const;
export const PatchFormat = { merge: 1, json: 2 } as const;
export const LeaseAction = { acquire: 1, renew: 2, release: 3 } as const;

/** Optional parts of a client's command that precede its own fields; see `WriteCommand`. */
export interface Guards {
  readonly idempotency?: IdempotencyKey;
  readonly fence?: Fence;
  readonly merge?: MergeMark | undefined;
  readonly budgetBytes?: number;
  readonly withCreatedAt?: true;
  readonly countsHistory?: true;
  readonly provenance?: Provenance | undefined;
}

/** Flags for the guards that are present. */
export function guardFlags({
  idempotency,
  fence,
  budgetBytes,
  withCreatedAt,
  countsHistory,
  provenance,
  merge,
}: Guards): number {
  return (
    (idempotency ? CommandFlag.idempotency : 0) |
    (fence ? CommandFlag.fence : 0) |
    (merge ? CommandFlag.merge : 0) |
    (budgetBytes === undefined ? 0 : CommandFlag.budget) |
    (withCreatedAt ? CommandFlag.createdAt : 0) |
    (countsHistory ? CommandFlag.countsHistory : 0) |
    (provenance ? CommandFlag.provenance : 0)
  );
}

/** Omits the mark of a merge, which is rare: the writer grows for it. */
export function guardsLength({ idempotency, fence, budgetBytes, provenance }: Guards): number {
  let bytes = 0;
  if (idempotency) bytes += stringLength(idempotency.key) + stringLength(idempotency.fingerprint);
  if (fence) bytes += stringLength(fence.key) + varintLength(fence.token);
  if (budgetBytes !== undefined) bytes += varintLength(budgetBytes);
  if (provenance) bytes += stringLength(provenance.by ?? '') + stringLength(provenance.trace ?? '');
  return bytes;
}

export function writeGuards(
  writer: ByteWriter,
  { idempotency, fence, budgetBytes, provenance, merge }: Guards,
): void {
  if (idempotency) {
    writer.string(idempotency.key);
    writer.string(idempotency.fingerprint);
  }
  if (fence) {
    writer.string(fence.key);
    writer.varint(fence.token);
  }
  if (budgetBytes !== undefined) writer.varint(budgetBytes);
  if (provenance) {
    writer.string(provenance.by ?? '');
    writer.string(provenance.trace ?? '');
  }
  if (merge) writeMergeMark(writer, merge);
}

export function readGuards(flags: number, reader: ByteReader): Guards {
  return {
    idempotency:
      flags & CommandFlag.idempotency ? { key: reader.string(), fingerprint: reader.string() } : undefined,
    fence: flags & CommandFlag.fence ? { key: reader.string(), token: reader.varint() } : undefined,
    budgetBytes: flags & CommandFlag.budget ? reader.varint() : undefined,
    withCreatedAt: flags & CommandFlag.createdAt ? true : undefined,
    countsHistory: flags & CommandFlag.countsHistory ? true : undefined,
    provenance:
      flags & CommandFlag.provenance
        ? { by: reader.string() || undefined, trace: reader.string() || undefined }
        : undefined,
    merge: flags & CommandFlag.merge ? readMergeMark(reader) : undefined,
  };
}

export function stringLength(text: string): number {
  return sizedLength(utf8Length(text));
}

type Action = LeaseCommand['action'];
const ACTIONS: ReadonlyMap<number, Action> = new Map(
  Object.entries(LeaseAction).map(([action, number]) => [number, action as Action]),
);

/** Length of the output of {@link writeLease}. */
export function leaseLength({ ns, key, owner, token = 0, ttlMs = 0 }: LeaseCommand): number {
  const texts = sizedLength(ns.length) + sizedLength(utf8Length(key)) + sizedLength(utf8Length(owner));
  return texts + 1 + varintLength(token) + varintLength(ttlMs);
}

export function writeLease(
  writer: ByteWriter,
  { ns, action, key, owner, token = 0, ttlMs = 0 }: LeaseCommand,
): void {
  writer.string(ns);
  writer.u8(LeaseAction[action]);
  writer.string(key);
  writer.string(owner);
  writer.varint(token);
  writer.varint(ttlMs);
}

export function readLease(reader: ByteReader): Omit<LeaseCommand, 'kind' | 'idempotency'> {
  const ns = reader.string();
  const number = reader.u8();
  const action = ACTIONS.get(number);
  if (action === undefined) throw new CodecError(`unknown lease action ${number}`);
  const key = reader.string();
  const owner = reader.string();
  const token = reader.varint();
  const ttlMs = reader.varint();
  return { ns, action, key, owner, ...(token > 0 ? { token } : {}), ...(ttlMs > 0 ? { ttlMs } : {}) };
}
