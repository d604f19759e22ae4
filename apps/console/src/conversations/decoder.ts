// The interface between the view and the stored formats. decoders/index.ts lists its implementations.
import type { Client, Namespace, Page } from '#client';
import type { RunState } from './runs/stored-run';
import type { Transcript } from './transcript';

export const STATUSES = ['waiting', 'failed', 'unfinished', 'idle'] as const;
/** Only a thread with runs has the others. */
export type Status = (typeof STATUSES)[number] | Exclude<RunState, 'done' | 'taken' | 'stopping'>;

/** A row of the list. */
export interface Summary {
  /** Identifies the conversation in links and in calls of its decoder. */
  readonly key: string;
  /** The id as the user gave it. */
  readonly id: string;
  /** The name of the framework, such as `LangGraph`. */
  readonly framework: string;
  readonly status: Status;
  /** The commit position and the time of the last activity. */
  readonly seq: number;
  readonly ts: string;
  /** The last message or, in a search, the matching passage. */
  readonly message?: { readonly role?: string; readonly text: string };
  readonly steps?: number;
  readonly size?: number;
  readonly owner?: string;
  readonly expiresAt?: string;
  /** Whether its content may be encrypted. */
  readonly isOpaque?: boolean;
}

/** An entry of a conversation's history. */
export interface Step {
  /** The value of {@link Selection.step} that shows the conversation after this step. */
  readonly key: string;
  readonly parent: string | undefined;
  readonly number: number | undefined;
  /** The nodes that ran, or another cause of the step. */
  readonly title: string;
  readonly ts: string;
  readonly durationMs: number | undefined;
  /** Whether the duration includes the time until an interrupted or failed run was continued. */
  readonly hasPause: boolean;
  /** The names of the changed values. */
  readonly changed: readonly string[];
  readonly subgraphs: readonly Link[];
}

export interface Link {
  readonly title: string;
  readonly step: string;
}

export interface History {
  /** Newest first. */
  readonly steps: readonly Step[];
  readonly hasEarlier: boolean;
  /** The key of the shown step. */
  readonly shown: string;
  /** The nodes that run after the shown step, and their subgraphs. */
  readonly next: Pick<Step, 'title' | 'subgraphs'> | undefined;
  /** The graphs from the root to the shown one. */
  readonly path: readonly Link[];
  /** All values before and after the shown step, if the user has selected it. */
  readonly change?: readonly [before: unknown, after: unknown];
  /** The code that continues from the shown step, in the language that wrote it. */
  readonly code: { readonly language: string; readonly text: string };
}

export interface Conversation extends Transcript {
  readonly summary: Summary;
  /** The content of the download, in the framework's own terms. */
  readonly stored: unknown;
  /** The reason why content is missing. */
  readonly notice?: string;
  readonly history?: History;
  /** Other transcripts of the conversation, such as those of subagents. */
  readonly related?: readonly Link[];
}

export interface Selection {
  /** Absent for the present. */
  readonly step: string | undefined;
  /** The number of steps to list. */
  readonly steps: number;
}

export interface ListOptions {
  readonly status: Status | undefined;
  readonly cursor: string | undefined;
  readonly pageSize: number;
  readonly signal: AbortSignal;
}

/** Finds the conversations of one stored format. */
export interface Listing {
  /** Returns one page, the latest activity first. */
  readonly list: (objects: Namespace, options: ListOptions) => Promise<Page<Summary>>;
  /** Returns the conversations with one of the words in their id or messages, the best match first. */
  readonly search: (objects: Namespace, words: string, options: ListOptions) => Promise<readonly Summary[]>;
}

/** Reads the conversations of one stored format. It must run no code from the data. */
export interface Decoder extends Listing {
  /**
   * Returns a function that reads a conversation, or `null` if it doesn't exist. The view calls it after every change in
   * the namespace, so it should return its previous result if the conversation is unchanged.
   */
  readonly open: (
    client: Client,
    ns: string,
    key: string,
  ) => (selection: Selection) => Promise<Conversation | null>;
  /** Deletes a conversation as its adapter does. Returns the prefix of its objects' ids, which an erasure then selects. */
  readonly delete: (client: Client, ns: string, key: string) => Promise<string>;
}
