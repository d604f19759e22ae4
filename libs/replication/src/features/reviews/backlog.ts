import { namespacesAfter, type StateReader } from '#state-machine';

const KEPT_NAMES = 4_096;
const PAGE_NAMESPACES = 256;

/**
 * The namespaces of a group that may have work, in the order of their turns. A pattern can give work to any number of
 * them. So a full backlog only keeps the range of the further names, and later reads all of that range from the state.
 */
export class Backlog {
  /** The caller deletes a name when its work is done. */
  readonly names = new Set<string>();
  private omitted: { readonly first: string; readonly last: string } | undefined;

  constructor(private readonly keptNames = KEPT_NAMES) {}

  /** The namespace must have a row. */
  add(ns: string): void {
    if (this.names.size < this.keptNames) this.names.add(ns);
    if (this.names.has(ns)) return;
    const { first = ns, last = ns } = this.omitted ?? {};
    this.omitted = { first: ns < first ? ns : first, last: ns > last ? ns : last };
  }

  /** Adds a page of the omitted range, if there is room. */
  refill(reader: StateReader): void {
    if (this.omitted === undefined || this.names.size > this.keptNames / 2) return;
    const { first, last } = this.omitted;
    const page = namespacesAfter(reader, first, PAGE_NAMESPACES).filter(([ns]) => ns <= last);
    this.names.add(first);
    for (const [ns] of page) this.names.add(ns);
    const next = page[PAGE_NAMESPACES - 1]?.[0];
    this.omitted = next === undefined ? undefined : { first: next, last };
  }
}
