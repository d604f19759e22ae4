import type { Program } from '../../tools/launcher/program';

/** A server that stores streams of text, and its process. */
export interface StreamServer {
  readonly name: string;
  readonly process: Program;
  /** Whether the client itself combines the appends that are made while an earlier one is in progress. */
  readonly combinesAppends?: boolean;
  create(stream: string): Promise<void>;
  /** Resolves when the text is stored durably. */
  append(stream: string, text: string): Promise<void>;
  /** Calls `onText` with all text that is appended from now on. */
  follow(stream: string, onText: (text: string) => void): Promise<void>;
  /** Closes the connections to the server. */
  close(): void;
}
