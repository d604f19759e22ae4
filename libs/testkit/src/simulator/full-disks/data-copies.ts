import { isDeepStrictEqual } from 'node:util';
import { type CommandOutcome, StateError } from '#contracts';
import { type NamespaceSettings, NO_SETTINGS } from '#replication';
import { allFieldIndexes } from '#state-machine';
import { checkIndexes } from '../index-rule';
import type { Request } from '../patient-caller';
import { BULK_PATHS } from './bulk-data';
import { type Copy, type CopyContext, type Progress, progressAfter, progressOf } from './copy';

// The copies that a client or an operator requests.

export function moveByPin(context: CopyContext): Copy {
  const { region } = context.random.pick(context.cluster.up);
  return changeOfSettings(context, { ...NO_SETTINGS, regions: [region] });
}

/** Moves to a group with as many members as the old one. */
export function moveByPlacement(context: CopyContext): Copy {
  const readReplicas = Object.fromEntries(context.cluster.up.map(({ region }) => [region, 0]));
  return changeOfSettings(context, { ...NO_SETTINGS, readReplicas });
}

export function indexBuild(context: CopyContext): Copy {
  return changeOfSettings(context, { ...NO_SETTINGS, indexes: BULK_PATHS });
}

function changeOfSettings(context: CopyContext, settings: NamespaceSettings): Copy {
  const { cluster, caller, ns, data } = context;
  let wanted = settings;
  return {
    prepare: () => data.write(ns),
    async advance(): Promise<Progress> {
      const view = await caller.once(`get ${ns}`, (engine) => engine.namespaces.get(ns));
      if (view instanceof StateError) return progressAfter(view);
      if (view === undefined || !isSame(view.settings, wanted)) {
        const response = await caller.once(`set ${ns}`, (engine) => engine.namespaces.set(ns, wanted));
        return response instanceof StateError ? progressAfter(response) : 'pending';
      }
      const isPlaced = view.movingTo === undefined && !view.isErasing;
      const hasIndexes = cluster.up.every(({ openStores }) => {
        const store = openStores.get(view.group);
        if (store === undefined) return true;
        const states = (allFieldIndexes(store).get(ns) ?? []).map(({ state }) => state);
        return states.length === wanted.indexes.length && states.every((state) => state === 'ready');
      });
      return isPlaced && hasIndexes ? 'done' : 'pending';
    },
    cancel: () => void (wanted = NO_SETTINGS),
    async check(): Promise<void> {
      await data.check(ns);
      for (const { member, openStores } of cluster.up)
        for (const store of openStores.values())
          checkIndexes(`node ${member}`, store, { queries: 0, halfBuilt: 0 });
    },
  };
}

/** Stored settings lack the fields that are `undefined`. */
function isSame(stored: NamespaceSettings, wanted: NamespaceSettings): boolean {
  return isDeepStrictEqual(JSON.parse(JSON.stringify(stored)), JSON.parse(JSON.stringify(wanted)));
}

export function fork({ caller, ns, data }: CopyContext): Copy {
  return {
    prepare: () => data.write(ns),
    advance: async () => progressOf(await caller.once(`fork ${ns}`, forkRequest(ns))),
    check: () => data.check(forkOf(ns)),
  };
}

export function merge({ caller, ns, data }: CopyContext): Copy {
  const request = {
    ...sender(ns, 'merge'),
    from: forkOf(ns),
    onConflict: 'fail',
    bodyLimitBytes: 1e6,
  } as const;
  return {
    async prepare(): Promise<void> {
      await data.write(ns, 1);
      await caller.untilDone(`fork ${ns}`, forkRequest(ns));
      await data.write(forkOf(ns));
    },
    advance: async () =>
      progressOf(
        await caller.once(`merge ${ns}`, (engine, limit) => done(engine.forks.merge(request, limit))),
      ),
    check: () => data.check(ns),
  };
}

const forkOf = (ns: string): string => `${ns}-fork`;

function forkRequest(ns: string): Request<unknown> {
  return (engine, limit) => engine.forks.fork({ ...sender(ns, 'fork'), to: forkOf(ns) }, limit);
}

function sender(ns: string, key: string) {
  return { ns, client: ns, idempotency: { key, fingerprint: key }, authorizeDeletion: (): void => undefined };
}

async function done(response: Promise<CommandOutcome>): Promise<Extract<CommandOutcome, { kind: 'done' }>> {
  const outcome = await response;
  if (outcome.kind === 'done') return outcome;
  throw new StateError(outcome.code, outcome.detail, outcome.extras);
}

/** Erases one object. Every replica then copies its state, and every node its snapshots. */
export function erasure({ caller, random, ns, data }: CopyContext): Copy {
  const id = 'object-1';
  const { idempotency } = sender(ns, 'erasure');
  const command = { kind: 'erasure', ns, filter: { ids: { gte: id, lte: id } }, idempotency } as const;
  let erasureId: number | undefined;
  return {
    async prepare(): Promise<void> {
      await data.write(ns);
      if (random.chance(0.5)) await caller.untilDone('snapshot', (engine) => engine.snapshots.take());
      data.forget(id);
    },
    async advance(): Promise<Progress> {
      if (erasureId === undefined) {
        const started = await caller.once(`erase in ${ns}`, (engine, limit) =>
          done(engine.write(command, limit)),
        );
        if (started instanceof StateError) return progressAfter(started);
        erasureId = started.commitSeq;
      }
      const request = { kind: 'erasure', ns, id: erasureId } as const;
      const response = await caller.once(`get the erasure in ${ns}`, (engine, limit) =>
        engine.read(request, { consistency: { kind: 'linearizable' }, ...limit }),
      );
      if (response instanceof StateError) return progressAfter(response);
      const { outcome } = response;
      return outcome.kind === 'erasure' && outcome.erasure.state === 'done' ? 'done' : 'pending';
    },
    check: () => data.check(ns),
  };
}

export function snapshot({ caller, ns, data }: CopyContext): Copy {
  return {
    prepare: () => data.write(ns),
    advance: async () => progressOf(await caller.once('snapshot', (engine) => engine.snapshots.take())),
    check: () => data.check(ns),
  };
}
