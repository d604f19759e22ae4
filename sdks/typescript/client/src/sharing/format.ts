// The body of a shared request and of its response: a line with a JSON array of heads, then a line for each call.
import { CHECK_ENDPOINT, ProtocolError } from '../errors.js';
import type { HeaderLookup, HttpResponse, OutgoingRequest } from '../transport/transport.js';
import { textOf } from '../transport/response-body.js';

export const CALLS_TYPE = 'application/vnd.agentstate.calls';

/** Describes an ordinary request as a call of a shared one. */
export interface Operation {
  readonly op: 'get' | 'put' | 'patch' | 'delete' | 'batch' | 'append';
  readonly id?: string;
  /** For a stale get: the commit position that the replica must have applied, or 0. */
  readonly minSeq?: number | undefined;
}

export interface EncodedCall {
  readonly head: string;
  /** The body of the ordinary request, without a line break. */
  readonly line: string;
}

/** The result of one call. It offers the headers of the ordinary response. */
export class CallResult implements HeaderLookup {
  constructor(
    private readonly head: ResultHead,
    readonly line: string,
    private readonly shared: HeaderLookup,
  ) {}

  get status(): number {
    return this.head.status;
  }

  get(name: string): string | null {
    if (name === 'x-commit-seq') return this.head.commit_seq?.toString() ?? null;
    return this.head.headers?.[name] ?? this.shared.get(name);
  }
}

interface ResultHead {
  readonly status: number;
  readonly commit_seq?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /** The server has not executed the call, because the response would be too large. */
  readonly alone?: true;
}

export function encodeCall(
  { op, id }: Operation,
  { headers, body = '' }: OutgoingRequest,
  traceparent: string | undefined,
): EncodedCall {
  let own: Record<string, string> | undefined = traceparent === undefined ? undefined : { traceparent };
  for (const name in headers) {
    const value = String(headers[name]);
    // That is the default, except for an append.
    if (name === 'content-type' && value === 'application/json' && op !== 'append') continue;
    (own ??= {})[name] = name === 'if-resource' ? fromHeaderBytes(value) : value;
  }
  const isText = typeof body === 'string';
  let head = `{"op":"${op}"`;
  // In a path, a number becomes a string, too.
  if (id !== undefined) head += `,"id":${JSON.stringify(String(id))}`;
  if (own !== undefined) head += `,"headers":${JSON.stringify(own)}`;
  return isText
    ? { head: `${head}}`, line: body }
    : { head: `${head},"base64":true}`, line: base64Line(body) };
}

export function encodeCalls(calls: readonly EncodedCall[]): string {
  let heads = '';
  let lines = '';
  for (const { head, line } of calls) {
    heads += heads === '' ? head : `,${head}`;
    lines += `\n${line}`;
  }
  return `[${heads}]${lines}`;
}

/** Returns a result for each call, or `undefined` for a call that needs a request of its own. */
export function decodeResults({ headers, bytes }: HttpResponse, count: number): (CallResult | undefined)[] {
  const lines = bytes === undefined ? [] : textOf(bytes).split('\n');
  const heads = parsedHeads(lines[0] ?? '');
  if (heads.length !== count || lines.length <= count || !heads.every(isHead))
    throw new ProtocolError(`the response does not contain the results of ${count} calls; ${CHECK_ENDPOINT}`);
  return heads.map((head, at) =>
    head.alone ? undefined : new CallResult(head, lines[at + 1] ?? '', headers),
  );
}

function parsedHeads(line: string): readonly unknown[] {
  try {
    const heads: unknown = JSON.parse(line);
    return Array.isArray(heads) ? heads : [];
  } catch {
    return [];
  }
}

function isHead(value: unknown): value is ResultHead {
  const head = value as Partial<ResultHead> | null;
  return typeof head?.status === 'number' || head?.alone === true;
}

function base64Line(bytes: Uint8Array): string {
  let binary = '';
  for (const byte of bytes) binary += String.fromCharCode(byte);
  return `"${btoa(binary)}"`;
}

/** A header has one character for each byte of UTF-8; a head has the text itself. */
const fromHeaderBytes = (value: string): string =>
  new TextDecoder('utf-8', { ignoreBOM: true }).decode(Uint8Array.from(value, (byte) => byte.charCodeAt(0)));
