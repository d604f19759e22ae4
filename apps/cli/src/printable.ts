import type { Terminal } from './terminal';

/**
 * Characters with which text can command a terminal or change the order in which it is shown: all control characters
 * except the line feed, the controls of bidirectional text, and the separators of lines and paragraphs.
 */
const UNSAFE = /[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

/** Writes unsafe characters as the escapes of JSON, so that JSON output keeps its value. */
const printable = (text: string): string =>
  text.replace(UNSAFE, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** Also escapes line feeds, so that text inside a line or a table cannot start a line of its own. */
export const oneLine = (text: string): string => printable(text).replaceAll('\n', '\\n');

/** The terminal that all commands get. Any text may come from another client, so none reaches the screen as a command. */
export function printableTerminal(terminal: Terminal): Terminal {
  const { person, isInteractive } = terminal;
  return {
    ...terminal,
    out: (text, colour) =>
      terminal.out(
        colour && isInteractive ? `\u001b[${colour}m${printable(text)}\u001b[0m` : printable(text),
      ),
    // A progress bar begins with a carriage return.
    err: (text) => terminal.err(text.startsWith('\r') ? `\r${printable(text.slice(1))}` : printable(text)),
    ...(person && { person: { ask: (question) => person.ask(printable(question)) } }),
  };
}
