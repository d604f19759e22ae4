/** Input that can't be read without guessing. The message has the position and the cause, but not the source's name. */
export class InputError extends Error {
  override readonly name = 'InputError';
}

/** Describes an offset as editors show it. */
export function positionIn(text: string, offset: number): string {
  let line = 1;
  let start = 0;
  for (let at = text.indexOf('\n'); at !== -1 && at < offset; at = text.indexOf('\n', start)) {
    line++;
    start = at + 1;
  }
  return `line ${line}, column ${offset - start + 1}`;
}

/**
 * Decodes a text file as editors and shells save it: UTF-8 or UTF-16, with or without a byte order mark. Throws an
 * {@link InputError} for other encodings, because the bytes don't show which code page they are in.
 */
export function decodeText(bytes: Uint8Array): string {
  const encoding = encodingOf(bytes);
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    if (encoding === 'utf-8') throw notUtf8(bytes);
    const text = new TextDecoder(encoding).decode(bytes);
    throw new InputError(
      `${positionIn(text, text.indexOf('\ufffd'))}: the UTF-16 text ends inside a character. Save it as UTF-8.`,
    );
  }
}

/** Decodes a file in parts, with the encodings of {@link decodeText}. */
export class ChunkDecoder {
  /** The bytes that have arrived while the encoding is unknown. */
  private first = new Uint8Array();
  private decoders: readonly InstanceType<typeof TextDecoder>[] = [];

  /** Yields the text before an invalid byte, and then throws. `undefined` is the end of the file. */
  *add(given: Uint8Array | undefined): Generator<string> {
    let bytes = given;
    if (this.decoders.length === 0) {
      bytes = this.first = new Uint8Array([...this.first, ...(given ?? [])]);
      if (bytes.length < 4 && given !== undefined) return;
      this.decoders = [false, true].map((fatal) => new TextDecoder(encodingOf(this.first), { fatal }));
    }
    const [lenient, strict] = this.decoders;
    const options = { stream: given !== undefined };
    const text = lenient?.decode(bytes, options) ?? '';
    try {
      strict?.decode(bytes, options);
    } catch {
      yield text.slice(0, text.indexOf('\ufffd'));
      throw new InputError(
        'a byte is not valid UTF-8. The text is cut off, or in another encoding such as Windows-1252. Save it as UTF-8.',
      );
    }
    yield text;
  }
}

/** Without a byte order mark, the zero bytes of the first character show the encoding (RFC 4627, section 3). */
function encodingOf([first, second, third, fourth]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  const isLittle = (first === 0xff && second === 0xfe) || (first !== 0 && second === 0);
  if ((isLittle && third === 0 && fourth === 0) || (first === 0 && second === 0))
    throw new InputError('line 1, column 1: the data is UTF-32 or binary. Save it as UTF-8.');
  if (isLittle) return 'utf-16le';
  return (first === 0xfe && second === 0xff) || (first === 0 && second !== undefined) ? 'utf-16be' : 'utf-8';
}

function notUtf8(bytes: Uint8Array): InputError {
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
  // The first byte that changes in a round trip belongs to the first invalid character.
  const again = new TextEncoder().encode(decoder.decode(bytes));
  let at = 0;
  while (at < bytes.length && bytes[at] === again[at]) at++;
  while (((again[at] as number) & 0xc0) === 0x80) at--;
  const before = decoder.decode(bytes.subarray(0, at));
  const byte = (bytes[at] as number).toString(16).toUpperCase();
  return new InputError(
    `${positionIn(before, before.length)}: the byte 0x${byte} is not valid UTF-8. ` +
      'The text is cut off, or in another encoding such as Windows-1252. Save it as UTF-8.',
  );
}
