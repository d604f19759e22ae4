// A conversation in terms that no framework owns. Decoders produce it, and the view shows it.

export type Role = 'user' | 'assistant' | 'system' | 'tool';

/** A piece of a message. */
export type Part =
  /** Shown as Markdown in the assistant's messages, and verbatim in all others. */
  | { readonly kind: 'text' | 'reasoning'; readonly text: string }
  /** `input` is a value, or its JSON text. */
  | { readonly kind: 'call'; readonly id: string; readonly name: string; readonly input: unknown }
  /** Shown inside the call with the same `id`, whichever message contains it. */
  | { readonly kind: 'result'; readonly id: string; readonly output: unknown; readonly isError?: boolean }
  /** An image, a recording or a file. Only its label is shown. */
  | { readonly kind: 'file'; readonly label: string }
  /** Any other content, shown as a tree. */
  | { readonly kind: 'data'; readonly label: string; readonly value: unknown };

/** Numbers of tokens. */
export interface Usage {
  readonly input: number;
  readonly output: number;
}

export interface Message {
  readonly role: Role;
  readonly parts: readonly Part[];
  /** The agent or person. */
  readonly name?: string;
  readonly model?: string;
  readonly usage?: Usage;
  /** An ISO 8601 time. */
  readonly ts?: string;
}

/** A request for input or approval that has no response yet. */
export interface Question {
  /** A text, shown as Markdown, or any other value. */
  readonly value: unknown;
  /** The tool call that needs the approval. */
  readonly callId?: string;
}

export interface Transcript {
  readonly messages: readonly Message[];
  readonly questions?: readonly Question[];
  /** The error that ended the last run. */
  readonly error?: string;
  /** The values that the agent keeps in addition to its messages. */
  readonly state?: Readonly<Record<string, unknown>>;
}

/**
 * The decoder of a framework that uses the session log. It gets all items, oldest first, and the body of the head. Both
 * are untrusted: read them with fields.ts.
 */
export type DecodeItems = (items: readonly unknown[], head: unknown) => Transcript;
