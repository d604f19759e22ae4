/** One key, several, or all that begin with a prefix. */
export type CallKeys =
  | string
  | readonly string[]
  | {
      /** The beginning of the keys. */
      readonly prefix: string;
    };

/** Runs calls that have a key in common one after another, in the order in which they were made. */
export class CallOrder {
  /** The end of the last call with each key or prefix. */
  readonly #keys = new Map<string, Promise<void>>();
  readonly #prefixes = new Map<string, Promise<void>>();

  /** Starts a call when the earlier calls with its keys have ended. */
  async run<Result>(keys: CallKeys, call: () => Promise<Result>): Promise<Result> {
    return this.start(keys, async (turn) => (turn ? turn.then(call) : call()));
  }

  /** Starts a call at once, so that it can prepare its request. If there are earlier calls, it must await `turn`. */
  start<Result>(
    keys: CallKeys,
    call: (turn: Promise<unknown> | undefined) => Promise<Result>,
  ): Promise<Result> {
    const isPrefix = typeof keys === 'object' && 'prefix' in keys;
    const names = isPrefix ? [keys.prefix] : typeof keys === 'string' ? [keys] : keys;
    const earlier = isPrefix
      ? this.endsBelow(keys.prefix)
      : names.map((name) => this.#keys.get(name)).filter((end) => end !== undefined);
    for (const [prefix, end] of this.#prefixes)
      if (names.some((name) => name.startsWith(prefix))) earlier.push(end);
    const turn = earlier.length > 0 ? Promise.all(earlier) : undefined;
    const result = call(turn);
    const ends = isPrefix ? this.#prefixes : this.#keys;
    const release = (): void => names.forEach((name) => ends.get(name) === end && ends.delete(name));
    // A call can fail before its turn. Later ones must still wait for the earlier ones.
    const end = (turn ? Promise.allSettled([turn, result]) : result).then(release, release);
    for (const name of names) ends.set(name, end);
    return result;
  }

  private endsBelow(prefix: string): Promise<void>[] {
    return [...this.#keys, ...this.#prefixes].flatMap(([name, end]) => (name.startsWith(prefix) ? end : []));
  }
}
