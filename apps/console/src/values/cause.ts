// Finds the line of an error that names its cause.
import { clipped } from './json';

/** The server's limit for the error of a run. It also bounds the time of the search. */
const ERROR_CHARACTERS = 16_384;
const CAUSE_CHARACTERS = 300;

/** A frame of Python, its source lines and the next line. In a group of exceptions, all have a margin of bars. */
const AFTER_FRAME = /^([ |]*) {2}File ".*\n(?:\1 .*\n)*\1([^\s|].*)/gm;

/** The exception of a Python traceback follows its last frame. Any other error begins with its message. */
export function causeOf(error: string): string {
  const exception = [...error.slice(-ERROR_CHARACTERS).matchAll(AFTER_FRAME)].at(-1)?.[2];
  return clipped(exception ?? error.trim().split('\n', 1).join(), CAUSE_CHARACTERS);
}

/**
 * Replaces the ids and numbers of a cause, so that similar causes are equal. The name of the error stays, because
 * `Http2Error` and `Http3Error` are different classes.
 */
export function patternOfCause(cause: string): string {
  const [name = ''] = /^[A-Za-z][\w.]*(?=: |$)/.exec(cause) ?? [];
  const message = cause
    .slice(name.length)
    .replace(/[\w-]+(?:[.,:]\d[\w-]*)*/g, (word) =>
      /\d|^[a-f]{8,}$|^[a-z]+_\w*[A-Z]/.test(word) ? '#' : word,
    );
  return name + message;
}
