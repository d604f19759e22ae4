// Range requests (RFC 9110, section 14). Safari plays no audio or video without them, and other browsers can't seek.

const SINGLE_RANGE = /^bytes=(?:(\d+)-(\d*)|-(\d+))$/i;

/** Returns the range of the content that a request selects, or all of it. */
export function rangeResponse(
  request: Request,
  content: Uint8Array<ArrayBuffer>,
  headers: Readonly<Record<string, string>>,
): Response {
  const size = content.length;
  const range = rangeOf(request.headers, size);
  if (range && range.start >= size)
    return new Response(null, { status: 416, headers: { 'content-range': `bytes */${size}` } });
  const body = content.subarray(range?.start, range?.end);
  return new Response(body, {
    status: range ? 206 : 200,
    headers: {
      ...headers,
      'accept-ranges': 'bytes',
      'content-length': `${body.length}`,
      ...(range && { 'content-range': `bytes ${range.start}-${range.end - 1}/${size}` }),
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
