import type { GroupId } from '#contracts';
import type { NamespaceDocument, NamespaceSettings } from './documents';

/** The parts of a namespace's document that decisions about whole groups depend on. */
export interface Traits extends Pick<NamespaceSettings, 'homeRegion' | 'reads' | 'retention'> {
  readonly group: GroupId;
  readonly movingTo: GroupId | undefined;
  readonly dropped: boolean;
  /** Whether it has search settings that it has not inherited as a fork. */
  readonly hasOwnSearch: boolean;
}

/** The namespaces whose documents have the same traits. Settings of patterns don't count. */
export interface Cohort extends Traits {
  /** At least 1. */
  readonly size: number;
  /** Yields the names with a prefix, in order. Documents may change between two names. */
  names(prefix?: string): Generator<string>;
}

/**
 * Sorts the documents of namespaces into cohorts. Many tenants share few cohorts, so periodic work and the step of one
 * tenant read these instead of all documents (docs/adr/0255-idle-tenants.md).
 */
export class Cohorts implements Iterable<Cohort> {
  private readonly byTraits = new Map<string, { readonly cohort: Cohort; readonly sorted: string[] }>();

  [Symbol.iterator](): Iterator<Cohort> {
    return Array.from(this.byTraits.values(), ({ cohort }) => cohort).values();
  }

  add(document: NamespaceDocument): void {
    const traits = traitsOf(document);
    const key = JSON.stringify(traits);
    const sorted = this.byTraits.get(key)?.sorted ?? [];
    if (sorted.length === 0) this.byTraits.set(key, { cohort: cohortOf(traits, sorted), sorted });
    sorted.splice(firstFrom(sorted, document.ns), 0, document.ns);
  }

  /** The document must have been added. */
  delete(document: NamespaceDocument): void {
    const key = JSON.stringify(traitsOf(document));
    const { sorted } = this.byTraits.get(key)!;
    sorted.splice(firstFrom(sorted, document.ns), 1);
    if (sorted.length === 0) this.byTraits.delete(key);
  }

  /** Also ends the iterations of names that are under way. */
  clear(): void {
    for (const { sorted } of this.byTraits.values()) sorted.length = 0;
    this.byTraits.clear();
  }
}

function traitsOf({ group, movingTo, dropped, settings }: NamespaceDocument): Traits {
  const { homeRegion, reads, retention, search, inheritedFrom } = settings;
  const hasOwnSearch = search !== undefined && inheritedFrom === undefined;
  return { group, movingTo, dropped, homeRegion, reads, retention, hasOwnSearch };
}

function cohortOf(traits: Traits, sorted: readonly string[]): Cohort {
  return {
    ...traits,
    get size(): number {
      return sorted.length;
    },
    *names(prefix = ''): Generator<string> {
      for (let at = firstFrom(sorted, prefix); sorted[at]?.startsWith(prefix) === true;) {
        const ns = sorted[at]!;
        yield ns;
        at = sorted[at] === ns ? at + 1 : firstFrom(sorted, `${ns}\0`);
      }
    },
  };
}

/** Returns the position of the first name that is not less than `from`. */
function firstFrom(sorted: readonly string[], from: string): number {
  let low = 0;
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (sorted[middle]! < from) low = middle + 1;
    else high = middle;
  }
  return low;
}
