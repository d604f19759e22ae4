import {
  type CommandOutcome,
  type CommitSeq,
  type GroupId,
  type OwnershipCommand,
  StateError,
} from '#contracts';
import type { NamespaceDocument } from '../../cluster/documents';
import { acceptsNamespaces, isGivenUp } from '../../cluster/groups-in-use';
import { knownToAll } from '../../cluster/known-to-all';
import { groupsOfPlacement } from '../../cluster/namespace-placement';
import type { NodeContext } from '../../cluster/node-context';
import { unlessRejected } from '../../errors';
import { homeAmong } from '../../group/home-rules';
import { isPattern, prefixOf } from '../../group/prefix-map';
import { cancelledAt, NO_FLOOR } from '../moves/old-group';
import { refuseReserved } from '../namespaces/namespace-admin';
import { newGroup } from '../namespaces/new-group';
import {
  groupsWithLeftovers,
  lostHomes,
  type LostRoute,
  lostRoutes,
  plannedHomes,
  reopenedNamespace,
  reopenedPattern,
  wantedPlacement,
} from './lost-routes';
import { type PendingName, pendingNames, refuseReopening } from './obstacles';
import { PositionFloor, type Positions } from './position-floor';

export interface Reopening {
  /** The namespaces and patterns that this request has given other groups. */
  readonly reopened: readonly string[];
  /** If it is empty, every matching name is in a group that serves it and has a leader. */
  readonly pending: readonly PendingName[];
}

/** A request begins no further step after this time, so that it ends before its client gives up. */
const REQUEST_MS = 8_000;
const OWNERSHIP_TIMEOUT_MS = 5_000;
const LOOK_AGAIN_MS = 50;
const NAMES_PER_STEP = 100;

/**
 * Gives the names of given-up groups other groups, in which they begin empty. It runs on the node that got the request.
 *
 * - A pattern gets a change of homes in which its given-up homes count as closed. `HomeChanges` completes it.
 * - A namespace takes the steps of a move without rows: `loading`, `owned`, and then its document.
 *
 * Invariant: a name is reopened by one write of its document, which is compared-and-set while it still leads to the
 * given-up group. No client can notice the steps before that write, so they can be repeated after a crash.
 */
export class Reopenings {
  private readonly floor: PositionFloor;

  constructor(private readonly context: NodeContext) {
    this.floor = new PositionFloor(context);
  }

  /** Takes a namespace or a pattern. Rejects with `conflict` if it can't begin, and with `no_leader` or `timeout`. */
  async reopen(name: string): Promise<Reopening> {
    const { directory, writer, gather, clock } = this.context;
    refuseReserved(name);
    const deadlineMs = clock.monotonicMs() + REQUEST_MS;
    const reopened = new Set<string>();
    let reason = '';
    for (;;) {
      const statuses = await gather();
      await writer.refreshed();
      const routes = lostRoutes(name, directory);
      const pending = [
        ...routes.map((route) => ({ ns: route.name, reason: `It is not reopened yet. ${reason}`.trim() })),
        ...pendingNames(name, directory, statuses),
      ];
      if (pending.length === 0 || clock.monotonicMs() >= deadlineMs) {
        await knownToAll(this.context);
        return { reopened: [...reopened].sort(), pending };
      }
      try {
        refuseReopening(routes, directory, statuses);
        await this.step(routes.slice(0, NAMES_PER_STEP), reopened);
        reason = '';
      } catch (error) {
        if (!(error instanceof StateError)) throw error;
        if (error.code === 'conflict' && reopened.size === 0) throw error;
        reason = error.message;
      }
      await new Promise<void>((resolve) => clock.after(LOOK_AGAIN_MS, resolve));
    }
  }

  /** Adds the names that it has reopened. A route that fails delays no other; the first error is thrown at the end. */
  private async step(routes: readonly LostRoute[], reopened: Set<string>): Promise<void> {
    if (routes.length === 0) return;
    const names = routes.map(({ name }) => name);
    const positions = await this.floor.record(
      names,
      routes.flatMap(({ groups }) => groups),
    );
    const errors: unknown[] = [];
    const attempt = async (name: string): Promise<void> => {
      try {
        const work = isPattern(name)
          ? this.reopenPattern(name, positions)
          : this.reopenNamespace(name, positions);
        if (await work) reopened.add(name);
      } catch (error) {
        errors.push(error);
      }
    };
    // Each write of a pattern rejects the writes that were decided before it.
    for (const name of names.filter(isPattern)) {
      await attempt(name);
      await this.context.writer.refreshed();
    }
    await Promise.all(names.filter((name) => !isPattern(name)).map(attempt));
    if (errors.length > 0) throw errors[0];
  }

  /** Returns false if the pattern has to wait. */
  private async reopenPattern(name: string, positions: Positions): Promise<boolean> {
    const { directory, writer } = this.context;
    const prefix = prefixOf(name);
    const pattern = directory.patterns.get(prefix);
    if (pattern === undefined || lostHomes(pattern, directory).length === 0) return false;
    // A longer pattern that is leaving these homes would not close their successors, and lose the names written there.
    const isBeingLeft = directory.patterns.below(prefix).some(({ homes, change }) => !homes && change);
    if (isBeingLeft) return false;
    const planned = plannedHomes(pattern);
    const count = planned.filter((home) => isGivenUp(home, directory)).length;
    const successors = this.groupsFor(name, planned, positions).slice(0, count);
    if (successors.length < count) return this.addGroup(name).then(() => false);
    const { floor } = positions;
    await writer.placePattern(reopenedPattern(pattern, { successors, floor }, directory), directory);
    return true;
  }

  /** Returns false if the namespace has to wait. */
  private async reopenNamespace(ns: string, positions: Positions): Promise<boolean> {
    const { directory, writer } = this.context;
    const { removals } = directory;
    if (!isGivenUp(directory.groupOf(ns), directory)) return false;
    const document = directory.namespaces.get(ns);
    // The document comes first, because `UnusedRoutes` deletes the ownership row of a name without one.
    if (document === undefined)
      return writer.placeNamespace(directory.firstDocument(ns), removals).then(() => false);
    const target =
      (await this.arrivedIn(document, positions.floor)) ?? (await this.beginEmpty(document, positions));
    if (target === undefined) return this.addGroup(ns).then(() => false);
    await writer.placeNamespace(reopenedNamespace(document, target, directory), removals);
    return true;
  }

  /**
   * Returns the target of a move if it already serves the namespace, which then keeps its data. The target's log decides
   * that: it accepts `owned` at the next generation, unless it is still loading.
   */
  private async arrivedIn(document: NamespaceDocument, seqFloor: CommitSeq): Promise<GroupId | undefined> {
    const { directory } = this.context;
    const { ns, movingTo, generation } = document;
    if (movingTo === undefined || isGivenUp(movingTo, directory)) return undefined;
    if (directory.groups.get(movingTo)?.forming === true) return undefined;
    // Without any state of the namespace, the group would accept `owned`, too.
    await this.setOwnership(movingTo, {
      ns,
      generation: generation + 1,
      state: 'loading',
      seqFloor: NO_FLOOR,
    });
    const outcome = await this.setOwnership(movingTo, {
      ns,
      generation: cancelledAt(document),
      state: 'owned',
      seqFloor,
    });
    return outcome.kind === 'done' ? movingTo : undefined;
  }

  /** Returns the group that now serves the empty namespace; `undefined` if its placement needs another group. */
  private async beginEmpty(document: NamespaceDocument, positions: Positions): Promise<GroupId | undefined> {
    const { ns } = document;
    const groups = this.groupsFor(ns, groupsWithLeftovers(document), positions);
    if (groups.length === 0) return undefined;
    const home = this.context.directory.homeOf(ns);
    const target = groups.includes(home) ? home : homeAmong(groups, ns);
    const generation = document.generation + 1;
    for (const state of ['loading', 'owned'] as const) {
      unlessRejected(await this.setOwnership(target, { ns, generation, state, seqFloor: positions.floor }));
    }
    return target;
  }

  private setOwnership(group: GroupId, row: Omit<OwnershipCommand, 'kind'>): Promise<CommandOutcome> {
    return this.context.forwarding.submit(group, { kind: 'ownership', ...row }, OWNERSHIP_TIMEOUT_MS);
  }

  /** Returns the groups in the placement of a namespace or a pattern that it may enter now. */
  private groupsFor(
    name: string,
    excluded: readonly GroupId[],
    { wouldSkip }: Positions,
  ): readonly GroupId[] {
    const { directory } = this.context;
    return groupsOfPlacement(wantedPlacement(name, directory), directory)
      .filter(acceptsNamespaces)
      .map(({ group }) => group)
      .filter((group) => !excluded.includes(group) && !wouldSkip.has(group));
  }

  /** Concurrent calls choose the same id, so only one of them adds a group. */
  private async addGroup(name: string): Promise<void> {
    const { directory, writer } = this.context;
    const placement = wantedPlacement(name, directory);
    if (groupsOfPlacement(placement, directory).some(({ forming }) => forming)) return;
    await writer.writeGroup(newGroup(placement, this.context));
  }
}
