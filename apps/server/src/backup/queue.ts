/** Runs its tasks one after the other. */
export class Queue {
  /** The tasks that run or wait. */
  length = 0;
  private last: Promise<unknown> = Promise.resolve();

  run<Result>(task: () => Promise<Result>): Promise<Result> {
    this.length++;
    const result = this.last.then(task).finally(() => this.length--);
    this.last = result.catch(() => undefined);
    return result;
  }
}
