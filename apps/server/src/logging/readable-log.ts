/** With this variable, which `dev` and `serve --readable` set, all shards of a node log for people. */
export const READABLE_VARIABLE = 'AGENTSTATE_READABLE_LOG';

/** The greeting replaces the lines about the start. */
const START = /^agentstate is (?:starting|serving)/;
/** Values may come from clients, and must not command the terminal or begin a line of their own. */
const UNSAFE = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu;

interface LogRecord extends Record<string, unknown> {
  readonly time: string;
  readonly level: string;
  readonly msg?: string;
  readonly err?: { readonly message?: string; readonly stack?: string };
}

/** Converts a JSON line of the log to text, such as `14:03:07 warn  disk is slow seconds=3`. Errors add their stack. */
export function readableLine(json: string): string {
  const { time, level, msg = '', err, ...fields } = JSON.parse(json) as LogRecord;
  if (START.test(msg)) return '';
  const pairs = Object.entries({ ...fields, ...(err && { error: err.message ?? err }) }).map(
    ([name, value]) => `${name}=${shown(value)}`,
  );
  const stack = level === 'error' || level === 'fatal' ? (err?.stack?.split('\n') ?? []) : [];
  const lines = [
    [new Date(time).toTimeString().slice(0, 8), level.padEnd(5), msg, ...pairs].join(' '),
    ...stack.filter((line) => line.startsWith('    at ')),
  ];
  return lines.map((line) => `${line.replace(UNSAFE, escaped)}\n`).join('');
}

const shown = (value: unknown): string =>
  typeof value === 'string' && /^[^\s"]+$/.test(value) ? value : JSON.stringify(value);

const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
