import type { GroupId, MemberId } from '#contracts';
import type { DecidedHistory } from './decided-history';
import type { SeededStream } from './random';
import type { Scheduler } from './scheduler';
import type { SimHost } from './sim-host';
import type { LinkQuality, SimNetwork } from './sim-network';
import type { Trait } from './traits';
import type { SimulatedBug } from './planted-bugs';

/** The parts of a simulation that clients, watchers and faults use. */
export interface World {
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly quality: LinkQuality;
  readonly hosts: ReadonlyMap<MemberId, SimHost>;
  readonly decided: DecidedHistory;
  readonly random: SeededStream;
  readonly bug: SimulatedBug | undefined;
  /** Whether nodes compact old history, so that a watcher may resume too late. */
  readonly forgets: boolean;
  readonly traits: ReadonlySet<Trait>;
  readonly homeGroups: number;
  /** Returns the group of a namespace that never moves. */
  homeOf(ns: string): GroupId;
  note(what: string): void;
  /** Ends the run with an error that can't be thrown in the current step. */
  broken(error: unknown): void;
  /** Runs a check after the current step, once its effects are in the decided history. */
  afterStep(check: () => void): void;
  /** Crashes a node's process and schedules its restart. */
  crash(host: SimHost, options: { readonly power: boolean; readonly downMs: number }): void;
}

export const OBJECTS = 'agent://objects';
export const BATCHES = 'agent://batches';
