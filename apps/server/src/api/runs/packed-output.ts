// A replay rarely reads the output of finished steps. So a journal can carry consecutive `output` events as one string,
// and neither the node nor the worker parses them.
import { decodeUtf8 } from '#codec';
import { splitMessages } from '#state-machine';

export const PREFER_PACKED_HEADER = {
  name: 'Prefer',
  description:
    'output=packed: return consecutive output events as one item, whose field lines has a line of JSON for each',
  example: 'output=packed',
};
const PREFERS_PACKED = /(?:^|,)[ \t]*output="?packed"?[ \t]*(?:[,;]|$)/i;
const OUTPUT_START = Buffer.from('{"type":"output",');
const LINE_FEED = 0x0a;

export interface PackedOutput {
  readonly count: number;
  /** The length of the messages in the stream. */
  readonly length: number;
  readonly lines: string;
}

export function prefersPacked(headers: Readonly<Record<string, unknown>>): boolean {
  return PREFERS_PACKED.test(String(headers['prefer']));
}

/** Like `splitMessages`, but joins consecutive output, also across appends. It ends after `maxBytes`. */
export function* splitPacked(
  appends: readonly Uint8Array[],
  maxBytes: number,
): Generator<Uint8Array | PackedOutput> {
  // A copy, because line feeds replace the commas. Slices of a `Uint8Array` are cheaper than those of a `Buffer`.
  const messages = new Uint8Array(Buffer.concat(appends));
  let start = 0;
  let end = 0;
  let count = 0;
  const packed = (): PackedOutput => ({
    count,
    length: end - start,
    lines: decodeUtf8(messages, start, end - 1),
  });
  for (const message of splitMessages(messages)) {
    if (end >= maxBytes) break;
    if (isOutputLine(message)) {
      count += 1;
      end += message.length;
      messages[end - 1] = LINE_FEED;
      continue;
    }
    if (count > 0) yield packed();
    yield message;
    count = 0;
    end += message.length;
    start = end;
  }
  if (count > 0) yield packed();
}

/** A message that a client has appended directly may have another form, or line breaks. */
function isOutputLine(message: Uint8Array): boolean {
  for (let at = 0; at < OUTPUT_START.length; at++) if (message[at] !== OUTPUT_START[at]) return false;
  return !message.includes(LINE_FEED);
}
