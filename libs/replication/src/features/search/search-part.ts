import { writtenNames } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Replica } from '../../group/replica';
import { configuredNames } from '../reviews/reviews';

/** Lets the host keep its search indexes up to date without reading idle namespaces. */
export interface SearchOperations {
  /** Returns the namespaces whose indexes this node builds before their first search, from memory. */
  indexedInAdvance(among?: Iterable<string>): Iterable<string>;
  /**
   * Reports each namespace whose settings, or whose rows on this node, have changed, until the result is called.
   * `undefined` stands for any namespace.
   */
  follow(onChange: (ns: string | undefined) => void): () => void;
}

export interface SearchPart extends NodePart {
  readonly operations: SearchOperations;
}

export function searchPart({ directory, driver }: NodeContext): SearchPart {
  const listeners = new Set<(ns: string | undefined) => void>();
  const followed = new WeakSet<Replica>();
  const report = (names: readonly string[]): void => {
    for (const listener of listeners)
      for (const name of names) listener(name.includes('*') ? undefined : name);
  };
  return {
    operations: {
      *indexedInAdvance(among = withOwnSearch(directory)) {
        for (const ns of among) {
          // Clients can create many forks, and any number of namespaces under a pattern.
          const own = directory.namespaces.get(ns);
          if (own?.settings.search === undefined || own.settings.inheritedFrom !== undefined) continue;
          if (driver.get(own.group) !== undefined) yield ns;
        }
      },
      follow: (onChange) => {
        listeners.add(onChange);
        return () => listeners.delete(onChange);
      },
    },
    tick: () => {
      for (const replica of driver.all()) {
        if (followed.has(replica)) continue;
        followed.add(replica);
        replica.follow({
          wrote: (writes) => report(writtenNames(writes)),
          lost: () => followed.delete(replica),
        });
        report(['*']);
      }
    },
    replicaGone: () => report(['*']),
    directoryChanged: (change) => report(configuredNames(change)),
  };
}

function* withOwnSearch({ cohorts }: Directory): Generator<string> {
  for (const cohort of cohorts) if (cohort.hasOwnSearch) yield* cohort.names();
}
