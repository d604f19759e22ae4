// The texts in a change row that follow from its earlier bytes.
import { hash } from 'node:crypto';
import { ByteWriter, encodeUtf8 } from '#codec';
import { ChangeRow, formatTime } from '#state-machine';

const QUOTE = 0x22;
/** The JSON of an object begins with `{"id":"…","ns":"`. */
const BYTES_AROUND_ID = '{"id":"","ns":"'.length;

const content = new ByteWriter(0);

/** Returns the time of a change, as its JSON has it. `start` is the beginning of the row, with at least its fixed fields. */
export function timeOf(start: Uint8Array): Uint8Array {
  return encodeUtf8(formatTime(new ChangeRow(start).tsMs));
}

/**
 * Returns the usual `commit` of a put without parents; see "Commands" in the codec's FORMAT.md. `start` is the row up to that
 * field. Other rows get a wrong text or none, so callers compare the result with the row.
 */
export function digestOf(start: Uint8Array): Uint8Array | undefined {
  const change = new ChangeRow(start);
  if (!change.isPut) return undefined;
  const { id, labels, json, body, expiresAtMs, tsMs } = change;
  const ttlSeconds = (expiresAtMs - tsMs) / 1_000;
  const hasTtl = Number.isInteger(ttlSeconds) && ttlSeconds >= 0;
  const nsStart = BYTES_AROUND_ID + id.length;
  const typeEnd = 1 + (labels[0] ?? 0);
  if (json.length < body.end) return undefined;

  content.reset();
  content.sized(json.subarray(nsStart, json.indexOf(QUOTE, nsStart)));
  content.sized(id);
  content.raw(labels.subarray(0, typeEnd));
  content.varint(hasTtl ? ttlSeconds + 1 : 0);
  content.raw(labels.subarray(typeEnd));
  // The number of parents.
  content.varint(0);
  content.sized(json.subarray(body.start, body.end));
  return encodeUtf8(hash('sha256', content.view()));
}
