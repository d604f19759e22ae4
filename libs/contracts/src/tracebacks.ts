import { LIMITS } from './limits';

/** In a group of exceptions, all lines have a margin of bars. */
const FRAME = /^([ |]*) {2}File "/;

/** Returns the line that follows the last frame of a Python traceback; `undefined` for any other error. */
export function exceptionOf(error: string): string | undefined {
  let exception: string | undefined;
  let margin: string | undefined;
  for (const line of error.slice(-LIMITS.runErrorCharacters).split('\n')) {
    const rest = margin !== undefined && line.startsWith(margin) ? line.slice(margin.length) : '';
    if (/^[^\s|]/.test(rest)) exception = rest;
    // The source lines of a frame are indented.
    margin = FRAME.exec(line)?.[1] ?? (rest.startsWith(' ') ? margin : undefined);
  }
  return exception;
}
