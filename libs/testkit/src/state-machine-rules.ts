import * as fc from 'fast-check';
import type { StateStore } from '#replication';
import { allFieldIndexes, stateDigest } from '#state-machine';
import { propertyRuns } from './property-runs';
import { compareFieldRows } from './field-row-check';
import { MemoryStateStore } from './memory-state-store';
import { compareApplied, compareQuery, compareState } from './state-checks';
import { indexedHistory, STATE_NAMESPACES, stateHistory, stateQuery } from './state-commands';
import { type ModelObject, StateModel } from './state-model';
import { encodeLog, replay, sha256 } from './state-replay';

/** Creates and crashes the kind of store that the state machine is tested with. */
export interface StateMachineHost {
  /** Returns a new, empty store. */
  create(): Promise<StateStore>;
  /**
   * Simulates a crash of the node and opens the store again. It has a prefix of the writes, including all flushed
   * ones.
   */
  crash(store: StateStore, luck: number): Promise<StateStore>;
}

export interface StateMachineRuns {
  /** Number of random histories for each rule. A store on disk takes longer than one in memory. */
  readonly runs: number;
}

const batchSizes = fc.array(fc.integer({ min: 1, max: 9 }), { minLength: 1, maxLength: 4 });
const crashes = fc.array(fc.tuple(fc.nat(), fc.boolean(), fc.nat()), { maxLength: 4 });
const SEED = 20261123;
const TIMEOUT_MS = 120_000;

/**
 * Tests the state machine over a store. Its results must equal those of the reference model, and its rows must not
 * depend on how the log is split into batches or on crashes.
 */
export function describeStateMachine(name: string, host: StateMachineHost, { runs }: StateMachineRuns): void {
  describe(`the state machine with ${name}`, () => {
    const withStore = async (work: (store: StateStore) => void | Promise<void>): Promise<void> => {
      const store = await host.create();
      try {
        await work(store);
      } finally {
        await store.close();
      }
    };

    it(
      'returns the same results, changes and reads as the model',
      async () => {
        await fc.assert(
          fc.asyncProperty(stateHistory, batchSizes, (history, sizes) =>
            withStore((store) => {
              const log = encodeLog(history);
              const applied = replay(store, log, sizes);
              const model = new StateModel();
              history.forEach(({ command }, index) => {
                const expected = model.apply(command, log.timesMs[index] as number);
                const actual = applied[index];
                expect(actual && compareApplied(actual, expected)).toBeUndefined();
              });
              expect(compareState(store, model)).toBeUndefined();
              expect(compareFieldRows(store, objectsOf(model))).toBeUndefined();
            }),
          ),
          propertyRuns(SEED, runs),
        );
      },
      TIMEOUT_MS,
    );

    it(
      'returns the same query results with and without indexes, before, during and after their build',
      async () => {
        const asked = fc.array(fc.tuple(fc.nat(), stateQuery), { minLength: 10, maxLength: 40, size: 'max' });
        await fc.assert(
          fc.asyncProperty(indexedHistory, batchSizes, asked, (history, sizes, queries) =>
            withStore((store) => {
              const log = encodeLog(history);
              const bare = encodeLog(
                history.map(({ command, advanceMs }) => ({
                  command: command.kind === 'indexes' ? { ...command, paths: [] } : command,
                  advanceMs,
                })),
              );
              const without = new MemoryStateStore();
              const model = new StateModel();
              let applied = 0;
              const ends = queries.map(([at]) => at % (log.entries.length + 1));
              for (const [at, end] of ends.sort((left, right) => left - right).entries()) {
                replay(store, log, sizes, end);
                replay(without, bare, [1], end);
                for (; applied < end; applied++)
                  model.apply(history[applied]?.command ?? NOTHING, log.timesMs[applied] as number);
                const query = (queries[at] as (typeof queries)[number])[1];
                expect(compareFieldRows(store, objectsOf(model))).toBeUndefined();
                expect(compareQuery(store, model, query)).toBeUndefined();
                expect(compareQuery(without, model, query)).toBeUndefined();
              }
            }),
          ),
          propertyRuns(SEED, runs),
        );
      },
      TIMEOUT_MS,
    );

    it(
      'writes the same rows however the log is split into batches',
      async () => {
        await fc.assert(
          fc.asyncProperty(stateHistory, batchSizes, (history, sizes) =>
            withStore((store) => {
              const log = encodeLog(history);
              const one = new MemoryStateStore();
              replay(one, log, [1]);
              replay(store, log, sizes);
              expect(stateDigest(store, sha256)).toBe(stateDigest(one, sha256));
            }),
          ),
          propertyRuns(SEED, runs),
        );
      },
      TIMEOUT_MS,
    );

    it(
      'resumes after a crash, also during an index build, and writes the same rows',
      async () => {
        await fc.assert(
          fc.asyncProperty(stateHistory, batchSizes, crashes, async (history, sizes, deaths) => {
            const log = encodeLog(history);
            let store = await host.create();
            try {
              for (const [end, flush, luck] of deaths) {
                replay(store, log, sizes, end % (log.entries.length + 1));
                if (flush) await store.flush();
                store = await host.crash(store, luck);
              }
              replay(store, log, sizes);
              const undisturbed = new MemoryStateStore();
              replay(undisturbed, log, [7]);
              expect(stateDigest(store, sha256)).toBe(stateDigest(undisturbed, sha256));
            } finally {
              await store.close();
            }
          }),
          propertyRuns(SEED, Math.ceil(runs / 3)),
        );
      },
      TIMEOUT_MS,
    );

    it(
      'completes index builds and removes all rows of dropped indexes',
      async () => {
        await fc.assert(
          fc.asyncProperty(stateHistory, (history) =>
            withStore((store) => {
              const steps = [STATE_NAMESPACES[0], STATE_NAMESPACES[1]].flatMap((ns) =>
                Array.from({ length: 200 }, () => ({
                  command: { kind: 'build', ns, limit: 1, limitBytes: 1 } as const,
                  advanceMs: 0,
                })),
              );
              const whole = [...history, ...steps];
              const log = encodeLog(whole);
              replay(store, log, [5]);
              const states = [...allFieldIndexes(store).values()].flat().map(({ state }) => state);
              expect(states.filter((state) => state !== 'ready')).toEqual([]);
              const model = new StateModel();
              whole.forEach(({ command }, index) => model.apply(command, log.timesMs[index] as number));
              expect(compareFieldRows(store, objectsOf(model))).toBeUndefined();
            }),
          ),
          propertyRuns(SEED, Math.ceil(runs / 3)),
        );
      },
      TIMEOUT_MS,
    );
  });
}

const NOTHING = { kind: 'expire', limit: 0 } as const;

function objectsOf(model: StateModel): ReadonlyMap<string, readonly ModelObject[]> {
  return new Map(STATE_NAMESPACES.map((ns) => [ns, model.list(ns, 0)]));
}
