import type { MemberId } from '#contracts';
import type { ConfState } from '#raft';
import type { GroupImage } from './log-image';

export interface KnownEntry {
  readonly hash: number;
  readonly previousTerm: number;
  readonly isConfChange: boolean;
}

/** The facts about one group that all nodes have established together. */
export interface GroupFacts {
  /** Term of the committed entry at each index, as the first leader that committed it reported. */
  readonly decidedTerms: number[];
  /** Term of the leader that committed each entry. */
  readonly decidedIn: number[];
  /** The configuration on the replica that has applied most. It is a function of the applied entries. */
  configuration: ConfState | undefined;
  /** The previous configuration, if there was one. */
  configurationBefore: ConfState | undefined;
  configurationIndex: number;
  /** Applied index at which the configuration was first seen. */
  configurationSince: number;
  readonly leaders: Map<number, MemberId>;
  readonly entries: Map<number, KnownEntry>;
  readonly votes: Map<string, MemberId>;
  /** The durable logs of members that deleted their replica when they no longer had a vote. */
  readonly retiredLogs: { readonly member: MemberId; readonly log: GroupImage }[];
  /** Durable logs as they were before a repair. Their members must vote as if they still had them. */
  readonly corruptLogs: GroupFacts['retiredLogs'];
  /** No namespace uses the group any more, and its members delete it. */
  isOver: boolean;
}

/** Returns the initial facts: all initial members start with the configuration at index 1 of term 1. */
export function noFacts(): GroupFacts {
  return {
    decidedTerms: [0, 1],
    decidedIn: [0, 1],
    configuration: undefined,
    configurationBefore: undefined,
    configurationIndex: 0,
    configurationSince: 0,
    leaders: new Map(),
    entries: new Map(),
    votes: new Map(),
    retiredLogs: [],
    corruptLogs: [],
    isOver: false,
  };
}
