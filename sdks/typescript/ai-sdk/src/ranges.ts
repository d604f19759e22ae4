// Range requests (RFC 9110, section 14). Safari plays no audio or video without them, and other browsers can't seek.

const SINGLE_RANGE = /^bytes=(?:(\d+)-(\d*)|-(\d+))$/i;

/** A response reads this much at a time, so that a player which stops or seeks costs no more. */
const PIECE_BYTES = 786_432;

export interface Content {
  readonly size: number;
  readonly read: (start: number, end: number) => Promise<Uint8Array>;
}

/** Returns the range of the content that a request selects, or all of it. */
export function rangeResponse(
  request: Request,
  content: Content,
  headers: Readonly<Record<string, string>>,
): Response {
  const { size } = content;
  const range = rangeOf(request.headers, size);
  if (range && range.start >= size)
    return new Response(null, { status: 416, headers: { 'content-range': `bytes */${size}` } });
  const { start, end } = range ?? { start: 0, end: size };
  return new Response(request.method === 'HEAD' ? null : piecesOf(content, start, end), {
    status: range ? 206 : 200,
    headers: {
      ...headers,
      'accept-ranges': 'bytes',
      'content-length': `${end - start}`,
      ...(range && { 'content-range': `bytes ${start}-${end - 1}/${size}` }),
    },
  });
}

function piecesOf(content: Content, start: number, end: number): ReadableStream<Uint8Array> {
  let next = start;
  return new ReadableStream({
    async pull(controller) {
      const pieceEnd = Math.min(next + PIECE_BYTES, end);
      controller.enqueue(await content.read(next, pieceEnd));
      next = pieceEnd;
      if (next === end) controller.close();
    },
  });
}

/** A server may ignore invalid and multiple ranges. No `If-Range` matches, because the responses have no validator. */
function rangeOf(headers: Headers, size: number): { start: number; end: number } | undefined {
  const match = SINGLE_RANGE.exec(headers.get('range') ?? '');
  if (!match || headers.has('if-range')) return undefined;
  const [, first, last, suffix] = match;
  if (suffix !== undefined) return { start: Math.max(0, size - Number(suffix)), end: size };
  const start = Number(first);
  const end = last ? Number(last) + 1 : Infinity;
  return start < end ? { start, end: Math.min(end, size) } : undefined;
}
