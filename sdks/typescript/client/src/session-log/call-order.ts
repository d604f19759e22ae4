/** Runs calls with the same key one after another, in the order in which they were made. */
export class CallOrder {
  private readonly last = new Map<string, Promise<unknown>>();

  /** Starts a call when the earlier calls with its key have ended. */
  async run<Result>(key: string, call: () => Promise<Result>): Promise<Result> {
    const result = (this.last.get(key) ?? Promise.resolve()).then(call, call);
    this.last.set(key, result);
    try {
      return await result;
    } finally {
      if (this.last.get(key) === result) this.last.delete(key);
    }
  }
}
