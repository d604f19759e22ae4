// The MCP library parses and serializes messages with `JSON`, which rounds. So numbers that JavaScript would print
// differently pass through it as marked strings.
import { randomUUID } from 'node:crypto';
import { Transform } from 'node:stream';
import { JsonNumber } from '#client';
import { InputError, JsonNumber as ReadNumber, readJson } from '#contracts';

/** No client ever receives the mark, so no client's string can have it. */
const MARK = `number-${randomUUID()}:`;
const MARKED = new RegExp(`"${MARK}([^"]+)"`, 'g');
/** The arguments of tools that hold the client's data. */
const CLIENT_DATA = { exact: new Set(['body', 'where']) };
const LINE_FEED = 0x0a;

function markedJson(value: unknown): string {
  return JSON.stringify(value, function (this: Record<string, unknown>, key, converted: unknown) {
    const given = this[key];
    return given instanceof JsonNumber || given instanceof ReadNumber ? MARK + given.text : converted;
  });
}

/** Returns a copy of a result in which the numbers are marked. The transport must call {@link unmarked}. */
export const withMarks = (result: object): Record<string, unknown> =>
  JSON.parse(markedJson(result)) as Record<string, unknown>;

/** Turns the marked strings in the JSON of a message into numbers. */
export const unmarked = (json: string): string => json.replace(MARKED, '$1');

/** Turns the marked strings in a parsed message into numbers, in place. */
export function withNumbers<Value>(value: Value): Value {
  if (typeof value === 'string' && value.startsWith(MARK))
    return new JsonNumber(value.slice(MARK.length)) as Value;
  if (typeof value === 'object' && value !== null)
    for (const key of Object.keys(value) as (keyof Value)[]) value[key] = withNumbers(value[key]);
  return value;
}

/** Marks the numbers in a stream with one message per line. */
export function markingLines(): Transform {
  let pending: Buffer[] = [];
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      let start = 0;
      for (let end; (end = chunk.indexOf(LINE_FEED, start) + 1) > 0; start = end) {
        this.push(markedLine(Buffer.concat([...pending, chunk.subarray(start, end)])));
        pending = [];
      }
      pending.push(chunk.subarray(start));
      done();
    },
  });
}

function markedLine(line: Buffer): Buffer | string {
  try {
    return `${markedJson(readJson(line.toString(), CLIENT_DATA))}\n`;
  } catch (error) {
    // The library or the tool reports the problem.
    if (error instanceof InputError) return line;
    throw error;
  }
}

/** Unmarks a stream in which each chunk is a whole message. */
export const unmarkingMessages = (): Transform =>
  new Transform({
    decodeStrings: false,
    transform: (message: string, _encoding, done) => done(null, unmarked(message)),
  });
