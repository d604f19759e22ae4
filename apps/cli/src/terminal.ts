import { once } from 'node:events';

/** The environment of a command. Tests provide their own. */
export interface Terminal {
  readonly environment: NodeJS.ProcessEnv;
  /**
   * Writes results to stdout, which carries nothing else, so that it can be piped. Returns `false` if the caller must
   * wait for `drain`. Control characters are escaped, so a `colour` is given as its ANSI number.
   */
  out(text: string, colour?: number): unknown;
  /** Writes errors, notes and progress to stderr. */
  err(text: string): void;
  /** Whether stdout is a terminal, so that output may be colored. */
  readonly isInteractive?: boolean;
  /** Whether stderr is a terminal, so that a line can be redrawn. */
  readonly showsProgress?: boolean;
  /** Milliseconds since 1970. */
  nowMs(): number;
  /** The user at an interactive terminal; undefined in scripts. */
  readonly person?: Person;
}

/** Writes a part of a long result, and waits while the reader is behind. */
export async function outAndWait(terminal: Terminal, text: string): Promise<void> {
  if (terminal.out(text) === false) await once(process.stdout, 'drain');
}

/** A user who can confirm actions and see progress. */
export interface Person {
  /** Resolves with the typed line, or with an empty string at the end of input. */
  ask(question: string): Promise<string>;
}

/** Exit codes: 0 success, 1 failure, 2 usage error. */
export const ExitCode = { success: 0, failure: 1, usage: 2 } as const;

/** A valid command that failed; the message is shown to the user. */
export class CommandFailure extends Error {}

/** An invalid command line. */
export class UsageError extends Error {}
