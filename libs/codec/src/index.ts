export { ByteReader } from './byte-reader';
export { CodecError } from './codec-error';
export { compareUtf8, decodeUtf8, encodeUtf8, utf8Length } from './utf8';
export { allocate, ByteWriter, NumberOutOfRange, sizedLength, varintLength } from './byte-writer';
export { compareBytes, prefixEnd, readOrdered, writeOrdered } from './ordered';
export { decodeBase64url, encodeBase64url } from './base64url';
export { encodeCommand, stampCommand } from './command-encoder';
export {
  commandNamespace,
  commandTime,
  decodeCommand,
  erasureIn,
  idempotencyKeyIn,
  viewCommand,
  type CommandView,
} from './command-decoder';
export type { CallsView, CallView } from './calls-format';
export {
  decodeOperation,
  readTags,
  type CheckView,
  type DeleteView,
  type OperationView,
  type PatchView,
  type PutView,
  type Span,
  type WriteView,
} from './operation-decoder';
export type { Guards } from './command-format';
export {
  decodeClaimRequest,
  decodeOutcome,
  decodeReadOutcome,
  decodeReadRequest,
  encodeClaimRequest,
  encodeOutcome,
  encodeReadOutcome,
  encodeReadRequest,
  decodeChangeBatches,
  decodeScannedObjects,
  encodeChangeBatches,
  encodeScannedObjects,
} from './messages';
