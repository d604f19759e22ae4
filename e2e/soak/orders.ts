// The input of the runs, and the names on which their senders and their workers agree.

/** The duration of each function of `once`. */
export const EFFECT_MS = 100;
/** The agents of the pool. */
export const AGENTS = { parents: ['shop', 'support'], child: 'warehouse' } as const;

export interface Order {
  /** The id of the run that was sent; a child adds a slash and its name. */
  readonly label: string;
  /** The names of its children. A child has no list. */
  readonly children?: readonly string[];
  readonly sleepSeconds?: number;
}

/** The id of the object that a run of the pool writes into its tenant's namespace. */
export const resultId = (label: string): string => `results/${label}`;
