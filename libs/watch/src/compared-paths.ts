import { LIMITS, StateError, type WhereCondition } from '#contracts';
import { RETRY_AFTER_SECONDS } from './options';

/** The JSON paths that the filters of a feed compare. Every change is searched for all of them. */
export class ComparedPaths {
  /** One condition for each path. A new array whenever the paths change. */
  conditions: readonly WhereCondition[] = [];
  private readonly users = new Map<string, number>();

  /** Throws `too_many_watchers` if the filters would compare too many paths. */
  add(where: readonly WhereCondition[]): void {
    const added = new Map(where.filter(({ text }) => !this.users.has(text)).map((one) => [one.text, one]));
    if (this.users.size + added.size > LIMITS.watchedPaths) {
      const detail = `the watchers of this namespace on this node compare more than ${LIMITS.watchedPaths} JSON paths; use tags instead, or another node`;
      throw new StateError('too_many_watchers', detail, { retry_after: RETRY_AFTER_SECONDS });
    }
    for (const { text } of where) this.users.set(text, (this.users.get(text) ?? 0) + 1);
    if (added.size > 0) this.conditions = [...this.conditions, ...added.values()];
  }

  remove(where: readonly WhereCondition[]): void {
    for (const { text } of where) {
      const users = (this.users.get(text) ?? 0) - 1;
      if (users > 0) this.users.set(text, users);
      else this.users.delete(text);
    }
    if (this.users.size < this.conditions.length)
      this.conditions = this.conditions.filter(({ text }) => this.users.has(text));
  }
}
