import type { GroupId, HardState, LogIndex, MemberId, Term } from '#contracts';
import type { RecordFields } from './log-tail';
import { readUint53, RecordKind, type RecordHeader, writeUint53 } from './record';

export const HARD_STATE_PAYLOAD_BYTES = 8;

/** Almost every append has a hard state, and allocating its few bytes would take longer than writing it. */
const payload = new Uint8Array(HARD_STATE_PAYLOAD_BYTES);
const payloadView = new DataView(payload.buffer);

/** The payload is valid until the next call. */
export function hardStateFields(group: GroupId, hardState: HardState): RecordFields {
  writeUint53(payloadView, 0, hardState.vote);
  return { kind: RecordKind.hardState, group, term: hardState.term, index: hardState.commit, payload };
}

export function hardStateOf(header: RecordHeader, bytes: Uint8Array): HardState {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return {
    term: header.term as Term,
    vote: readUint53(view, 0) as MemberId,
    commit: header.index as LogIndex,
  };
}
