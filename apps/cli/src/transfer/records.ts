import { InputError, readJson } from '#contracts';

/** A value of a file, and the line on which it begins. */
export interface FileRecord {
  readonly value: unknown;
  readonly line: number;
  readonly characters: number;
}

/** Twice the largest object. It limits the memory that an unclosed bracket takes. */
const MAX_RECORD_CHARACTERS = 18 * 1_048_576;
const WHITESPACE = ' \t\r\n';

/**
 * Reads JSON Lines, a JSON array, or indented values one after another, as `jq` prints them. Holds one record at a time.
 * Yields all records before a mistake, and then throws an {@link InputError} with its line.
 */
export async function* readRecords(chunks: AsyncIterable<string>): AsyncGenerator<FileRecord> {
  const splitter = new Splitter();
  try {
    for await (const chunk of chunks) yield* splitter.add(chunk);
  } catch (error) {
    const hasLine = !(error instanceof InputError) || error.message.startsWith('line ');
    throw hasLine ? error : new InputError(`line ${splitter.line}: ${error.message}`);
  }
  yield* splitter.end();
}

/** Finds the ends of records by their brackets and quotes. `readJson` checks everything between them. */
class Splitter {
  line = 1;
  private column = 0;
  private previous = '';
  /** In an array, `open` expects a record and `listed` a comma. In `lines`, every record is on one line. */
  private form: 'unknown' | 'lines' | 'values' | 'open' | 'listed' | 'closed' = 'unknown';
  private record: { readonly line: number; readonly column: number; text: string } | undefined;
  private depth = 0;
  private inString = false;
  private isEscaped = false;

  *add(chunk: string): Generator<FileRecord> {
    let start = 0;
    for (let at = 0; at < chunk.length; at++) {
      const character = chunk.charAt(at);
      if (this.record && this.endsBefore(character)) yield this.complete(chunk.slice(start, at));
      if (!this.record && this.begins(character)) start = at;
      if (this.record && this.closes(character)) yield this.complete(chunk.slice(start, at + 1));
      this.count(character);
    }
    if (!this.record) return;
    this.record.text += chunk.slice(start);
    if (this.record.text.length > MAX_RECORD_CHARACTERS)
      throw new InputError(
        `line ${this.record.line}: the record is larger than any object, or a bracket is not closed.`,
      );
  }

  *end(): Generator<FileRecord> {
    if (this.record) yield this.complete('');
    if (this.form === 'open' || this.form === 'listed')
      throw this.mistake('the array is not closed. The file may be cut off.');
  }

  /** Whether the record ends before this character: a number or word is complete, or a line is cut off. */
  private endsBefore(character: string): boolean {
    if (character === '\n' || character === '\r')
      return this.inString || this.depth === 0 || this.form === 'lines';
    return this.depth === 0 && !this.inString && (this.form === 'open' ? ' \t,]' : '\t').includes(character);
  }

  /** Handles a character between records, and returns whether it begins one. */
  private begins(character: string): boolean {
    if (WHITESPACE.includes(character) || character === '\ufeff') return false;
    if (this.form === 'closed') throw this.mistake('text follows the end of the array.');
    if (this.form === 'unknown' && character === '[') this.form = 'open';
    else if ((this.form === 'open' || this.form === 'listed') && character === ']') this.form = 'closed';
    else if (this.form !== 'listed') this.record = { line: this.line, column: this.column, text: '' };
    else if (character === ',') this.form = 'open';
    else throw this.mistake('a comma is missing between two records.');
    return this.record !== undefined;
  }

  private closes(character: string): boolean {
    if (this.isEscaped) this.isEscaped = false;
    else if (character === '"') this.inString = !this.inString;
    else if (this.inString) this.isEscaped = character === '\\';
    else if (character === '{' || character === '[') this.depth++;
    else if (character === '}' || character === ']') return --this.depth <= 0;
    return false;
  }

  private complete(rest: string): FileRecord {
    const { line = 0, column = 0, text: first = '' } = this.record ?? {};
    const text = first + rest;
    this.record = undefined;
    if (this.form === 'open') this.form = 'listed';
    else if (this.form === 'unknown') this.form = line === this.line ? 'lines' : 'values';
    try {
      return {
        value: readJson(text, { exact: true, firstLine: line, firstColumn: column + 1 }),
        line,
        characters: text.length,
      };
    } catch (error) {
      const { message } = error as InputError;
      const isSameLine = message.startsWith(`line ${line},`);
      throw new InputError(isSameLine ? message : `line ${line} begins an invalid record: ${message}`);
    }
  }

  private count(character: string): void {
    const isBreak = character === '\r' || character === '\n';
    if (isBreak && !(character === '\n' && this.previous === '\r')) this.line++;
    this.column = isBreak ? 0 : this.column + 1;
    this.previous = character;
  }

  private mistake(cause: string): InputError {
    return new InputError(`line ${this.line}, column ${this.column + 1}: ${cause}`);
  }
}
