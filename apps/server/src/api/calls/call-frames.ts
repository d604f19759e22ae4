// The bodies of shared requests and of their responses: a line with a JSON array of heads, then a line for each call.
import { isUtf8 } from 'node:buffer';
import { LIMITS, scanWithinDepth, StateError } from '#contracts';
import { invalidField } from '../../http/errors';
import { parseJsonBytes } from '../../http/json-text';

/** A call as it was sent. Neither part is validated yet. */
export interface CallFrame {
  readonly head: unknown;
  /** The body of its ordinary request. */
  readonly body: Buffer;
}

export interface CallResponse {
  /** A JSON object. */
  readonly head: string;
  /** The body of the ordinary response. */
  readonly body?: Uint8Array | undefined;
}

const NEWLINE = 0x0a;

/** Splits a request into its calls. Throws if the request as a whole is malformed. */
export function splitCalls(bytes: Buffer): readonly CallFrame[] {
  let start = 0;
  const nextLine = (): Buffer => {
    const found = bytes.indexOf(NEWLINE, start);
    const line = bytes.subarray(start, found === -1 ? bytes.length : found);
    start = found === -1 ? bytes.length : found + 1;
    return line;
  };
  const heads = parseHeads(nextLine());
  if (!Array.isArray(heads) || heads.length === 0 || heads.length > LIMITS.sharedCalls)
    throw invalidField('body', `the first line must be a list of 1 to ${LIMITS.sharedCalls} calls`);
  const frames = heads.map((head: unknown) => ({ head, body: start < bytes.length ? nextLine() : NO_BODY }));
  if (start < bytes.length)
    throw new StateError(
      'invalid_request',
      'The request has more bodies than calls. Send each body as compact JSON, on one line.',
    );
  return frames;
}

const NO_BODY = Buffer.alloc(0);

/** The checks of ordinary bodies would fail all calls for a malformed id of one, so they only describe errors of the line. */
function parseHeads(line: Buffer): unknown {
  try {
    if (isUtf8(line)) {
      const text = line.toString();
      scanWithinDepth(text);
      return JSON.parse(text);
    }
  } catch {
    // Reported below.
  }
  return parseJsonBytes(line);
}

export function joinResponses(responses: readonly CallResponse[]): Buffer {
  const heads = `[${responses.map(({ head }) => head).join(',')}]\n`;
  let length = Buffer.byteLength(heads) + responses.length;
  for (const { body } of responses) length += body?.length ?? 0;
  const bytes = Buffer.allocUnsafe(length);
  let at = bytes.write(heads);
  for (const { body } of responses) {
    if (body) bytes.set(body, at);
    at += body?.length ?? 0;
    bytes[at++] = NEWLINE;
  }
  return bytes;
}
