import { EntryKind, type GroupId, type LogEntry, type MemberId } from '#contracts';
import { type LogWrite, type ReplicaStatus, readRaftFrame } from '#replication';
import { type ConfState, type Message, MessageType } from '#raft';
import { SimulationFailure } from './failure';
import { noFacts, type GroupFacts } from './group-facts';
import { type GroupImage, lastIndexOf, type LogImage } from './log-image';
import { isQuorum, blocksElection } from './quorums';
import { hashText } from './random';

/** The parts of a node that the rules check: a copy of its log, and its replicas while its process runs. */
export interface RuledHost {
  readonly member: MemberId;
  readonly image: LogImage;
  readonly isUp: boolean;
  statuses(): readonly ReplicaStatus[];
  raftConfiguration(group: GroupId): ConfState | undefined;
}

interface Seen {
  readonly role: string;
  readonly term: number;
  readonly commit: number;
  readonly applied: number;
  /** For a leader, the configuration of its Raft core. */
  readonly configuration: ConfState;
}

const TERM_SPAN = 2 ** 20;

/**
 * Checks the guarantees of the Raft dissertation (figure 3.2) and the duties of the host that they depend on: at each
 * append to a log, each message sent, and each event on a node. All checks are incremental, so a step costs the same
 * in a long run as in a short one.
 */
export class SafetyRules {
  private readonly groups = new Map<GroupId, GroupFacts>();
  private seen = new Map<string, Seen>();

  constructor(private readonly hosts: ReadonlyMap<MemberId, RuledHost>) {}

  decidedIndex(group: GroupId): number {
    return this.facts(group).decidedTerms.length - 1;
  }

  /**
   * Log matching, by induction: entries with the same index and term are equal and follow equal entries on all nodes.
   */
  onAppend(host: RuledHost, writes: readonly LogWrite[]): void {
    for (const { group, reset, entries } of writes) {
      const image = host.image.view(group);
      if (reset !== undefined) this.onReset(host, group, image, reset);
      const first = entries[0];
      if (first === undefined) continue;
      if (reset === undefined && first.index <= lastIndexOf(image))
        this.onTruncation(host, group, image, entries);
      let previousTerm = reset?.term ?? image.terms[first.index - 1] ?? -1;
      for (const entry of entries) {
        this.checkEntry(host, group, entry, previousTerm);
        previousTerm = entry.term;
      }
    }
  }

  /** Only a durable vote is binding. A crash may undo one that was neither synced nor sent. */
  onDurable(host: RuledHost, writes: readonly LogWrite[]): void {
    for (const { group, hardState } of writes) {
      if (hardState !== undefined) this.onVote(host.member, group, hardState.term, hardState.vote);
    }
  }

  /** Called after a node recovered its log: committed entries must still be durable on a quorum. */
  afterRecovery(): void {
    for (const [group, { configuration, isOver }] of this.groups) {
      const index = this.decidedIndex(group);
      if (index <= 1 || configuration === undefined || isOver) continue;
      const holding = this.holders(group, index);
      if (blocksElection(configuration, holding)) continue;
      fail(
        `committed entry ${index} of group ${group} is no longer durable on a quorum, only on nodes: ${holding.join(' ') || 'none'}`,
      );
    }
  }

  /** Checks the votes and acknowledgements that leave a node. They are binding, so they must be durable first. */
  onFrame(from: MemberId, body: Uint8Array): void {
    const host = this.hosts.get(from);
    if (host === undefined) return;
    for (const { group, message } of readRaftFrame(body)) {
      const { type, term, reject } = message;
      if (type === MessageType.requestVoteResponse && !reject)
        this.checkVote(host, group, message, message.to);
      else if (type === MessageType.requestVote) this.checkVote(host, group, message, from);
      else if (type === MessageType.appendResponse && !reject)
        this.checkAcknowledgement(host, group, message);
      if (type === MessageType.append) this.onLeader(group, term, from);
      const isLeading = type === MessageType.append || type === MessageType.heartbeat;
      if (isLeading && !host.isUp) this.onOpeningLeader(host, group, message);
    }
  }

  /** Records the leader of a term that a node reports. */
  onLeader(group: GroupId, term: number, leader: MemberId): void {
    const { leaders } = this.facts(group);
    const known = leaders.get(term);
    if (known === undefined) leaders.set(term, leader);
    else if (known !== leader)
      fail(`election safety: nodes ${known} and ${leader} both lead group ${group} in term ${term}`);
  }

  /** Called when a process starts: it only has the data on its disk. */
  forget(member: MemberId): void {
    for (const group of this.groups.keys()) this.seen.delete(`${member} ${group}`);
  }

  /** Called before a node deletes a replica. A later replica of the same group starts empty. */
  forgetReplica(member: MemberId, group: GroupId, isOver: boolean): void {
    this.seen.delete(`${member} ${group}`);
    const facts = this.facts(group);
    facts.isOver ||= isOver;
    const { voters = [], votersOutgoing = [] } = facts.configuration ?? {};
    const log = this.hosts.get(member)?.image.durable(group);
    if (log !== undefined && (facts.isOver || ![...voters, ...votersOutgoing].includes(member)))
      facts.retiredLogs.push({ member, log });
  }

  /** Called before a node replaces its corrupt log. Its acknowledgements stay binding. */
  beforeRepair({ member, image }: RuledHost): void {
    for (const [group, { corruptLogs }] of this.groups)
      corruptLogs.push({ member, log: image.durable(group) });
  }

  /** Whether a member has deleted the group because no namespace uses it. */
  isOver(group: GroupId): boolean {
    return this.facts(group).isOver;
  }

  /** Called after each event on a node. Returns whether the status of one of its replicas has changed. */
  afterEvent(host: RuledHost, statuses: readonly ReplicaStatus[]): boolean {
    let isMoved = false;
    for (const status of statuses) isMoved = this.checkStatus(host, status) || isMoved;
    return isMoved;
  }

  /** Returns the members of a group, according to the replica that has applied most of its log. */
  configuration(group: GroupId): ConfState | undefined {
    return this.facts(group).configuration;
  }

  private noteConfiguration({ group, applied, configuration }: ReplicaStatus): void {
    const facts = this.facts(group);
    if (applied < facts.configurationIndex || configuration.voters.length === 0) return;
    if (JSON.stringify(configuration) !== JSON.stringify(facts.configuration)) {
      facts.configurationSince = applied;
      facts.configurationBefore = facts.configuration;
    }
    facts.configuration = configuration;
    facts.configurationIndex = applied;
  }

  /**
   * Whether every voter of a group has the newest configuration durably. Until then, a voter of the previous
   * configuration may still be needed, so that the others learn that this configuration has ended.
   */
  isConfigured(group: GroupId): boolean {
    const { configuration, configurationSince } = this.facts(group);
    if (configuration === undefined || configuration.votersOutgoing.length > 0) return false;
    return configuration.voters.every((member) => {
      const image = this.hosts.get(member)?.image.durable(group);
      return image !== undefined && Math.max(image.hardState.commit, image.floorIndex) >= configurationSince;
    });
  }

  private checkStatus(host: RuledHost, status: ReplicaStatus): boolean {
    const { group, role, term, commit, applied } = status;
    const key = `${host.member} ${group}`;
    const before = this.seen.get(key);
    const wasLeading = before?.role === 'leader' && before.term === term;
    // A leader that is not in a new configuration steps down in the same step that commits it.
    const hasLed = role === 'leader' || wasLeading;
    const configuration = (hasLed ? host.raftConfiguration(group) : undefined) ?? status.configuration;
    this.seen.set(key, { role, term, commit, applied, configuration });
    const isSame = before?.role === role && before.term === term && before.commit === commit;
    if (isSame && before.applied === applied) return false;
    const who = `node ${host.member}, group ${group}:`;
    if (before !== undefined) {
      if (term < before.term) fail(`${who} the term went back from ${before.term} to ${term}`);
      if (commit < before.commit)
        fail(`${who} the commit index went back from ${before.commit} to ${commit}`);
      if (applied < before.applied)
        fail(`${who} the applied index went back from ${before.applied} to ${applied}`);
    }
    if (applied > commit) fail(`${who} the applied index ${applied} exceeds the commit index ${commit}`);
    this.noteConfiguration(status);
    if (role === 'leader' && !wasLeading) this.onElected(host, status);
    if (hasLed && commit > (before?.commit ?? 0))
      this.onCommitted(host, { group, term, commit, configuration }, before);
    this.checkApplied(host, status, before?.applied ?? applied);
    return true;
  }

  /**
   * Leader completeness. Checking the newest committed entry is enough, since log matching covers all earlier ones.
   */
  private onElected(host: RuledHost, { group, term }: ReplicaStatus): void {
    this.onLeader(group, term, host.member);
    const { decidedTerms, decidedIn } = this.facts(group);
    // Leaders of later terms may have committed entries before this node received its votes.
    const index = decidedIn.findLastIndex((decidedTerm) => decidedTerm < term);
    if (index < 1) return;
    const own = host.image.view(group).terms[index];
    if (own !== decidedTerms[index]) {
      fail(
        `leader completeness: node ${host.member} leads group ${group} in term ${term} with entry ${String(own)}/${index}, but ${decidedTerms[index]}/${index} was committed`,
      );
    }
  }

  private onCommitted(
    host: RuledHost,
    {
      group,
      term,
      commit,
      configuration,
    }: Pick<ReplicaStatus, 'group' | 'term' | 'commit' | 'configuration'>,
    before: Seen | undefined,
  ): void {
    const wasLeading = before?.role === 'leader' && before.term === term;
    const { terms } = host.image.view(group);
    const { decidedTerms, decidedIn, configurationBefore, entries } = this.facts(group);
    const committedTerm = terms[commit];
    if (committedTerm === undefined)
      fail(
        `leader ${host.member} committed entry ${commit} of group ${group}, which was never appended to its log`,
      );
    if (wasLeading && committedTerm !== term) {
      fail(
        `leader ${host.member} of term ${term} committed entry ${committedTerm}/${commit} of group ${group}, from an older term, by counting replicas (Raft paper, section 5.4.2)`,
      );
    }
    for (let index = Math.max(1, decidedTerms.length); index <= commit; index++) {
      decidedTerms[index] = terms[index] ?? 1;
      decidedIn[index] = term;
    }
    if (decidedTerms[commit] !== committedTerm) {
      fail(
        `leader ${host.member} committed entry ${committedTerm}/${commit} of group ${group}, but ${decidedTerms[commit]}/${commit} was committed before`,
      );
    }
    // A single voter commits while it opens, before its status is visible.
    const previous = before?.configuration ?? configurationBefore ?? configuration;
    // A change takes effect once the previous configuration has committed it, which may happen within this step.
    for (let index = (before?.commit ?? commit) + 1; index <= commit; index++) {
      if (entries.get(entryKey(index, terms[index] ?? 0))?.isConfChange)
        this.checkQuorum(host, group, index, [previous]);
    }
    this.checkQuorum(host, group, commit, [previous, configuration]);
  }

  /**
   * Checks that a quorum of one of the configurations has made an entry durable. A leader that is slow to apply still
   * counts voters that have left the group, and their acknowledgements stay valid when they delete their logs.
   */
  private checkQuorum(host: RuledHost, group: GroupId, index: number, counted: readonly ConfState[]): void {
    const { decidedTerms, retiredLogs } = this.facts(group);
    const retired = retiredLogs.filter(({ log }) => contains(log, index, decidedTerms[index]));
    const holding = [...this.holders(group, index), ...retired.map(({ member }) => member)];
    if (counted.some((configuration) => isQuorum(configuration, holding))) return;
    const { voters = [], votersOutgoing = [] } = counted.at(-1) ?? {};
    const of = [voters, votersOutgoing].flatMap((half) => half.join(' ') || []).join(' and ');
    fail(
      `leader ${host.member} committed entry ${decidedTerms[index]}/${index} of group ${group} without a quorum: it is durable on nodes ${holding.join(' ') || 'none'}, the voters are ${of}`,
    );
  }

  /**
   * Checks the commits of a leader whose status is not visible yet: the only voter of a group already leads it while
   * it opens. Its messages contain its commit index.
   */
  private onOpeningLeader(host: RuledHost, group: GroupId, { term, commit }: Message): void {
    const { decidedTerms, configuration } = this.facts(group);
    if (configuration === undefined || commit < decidedTerms.length) return;
    this.onCommitted(host, { group, term, commit, configuration }, undefined);
  }

  /** Checks state machine safety, and that the state is never ahead of the durable log that would rebuild it. */
  private checkApplied(host: RuledHost, { group, applied }: ReplicaStatus, from: number): void {
    const { decidedTerms } = this.facts(group);
    const { terms, floorIndex } = host.image.durable(group);
    for (let index = Math.max(2, from, floorIndex); index <= applied; index++) {
      if (decidedTerms[index] === undefined)
        fail(`node ${host.member} applied entry ${index} of group ${group}, which no leader has committed`);
      if (terms[index] !== decidedTerms[index]) {
        fail(
          `node ${host.member} applied entry ${index} of group ${group}, but its durable entry has term ${String(terms[index])}, the committed one ${decidedTerms[index]}`,
        );
      }
    }
  }

  private checkEntry(host: RuledHost, group: GroupId, entry: LogEntry, previousTerm: number): void {
    const { entries } = this.facts(group);
    const key = entryKey(entry.index, entry.term);
    const hash = hashBytes(entry.data, entry.kind);
    const known = entries.get(key);
    if (known === undefined) {
      entries.set(key, { hash, previousTerm, isConfChange: entry.kind === EntryKind.confChange });
      return;
    }
    if (known.hash !== hash || known.previousTerm !== previousTerm) {
      fail(
        `log matching: entry ${entry.term}/${entry.index} of group ${group} on node ${host.member}, or the entry before it, differs from that on other nodes`,
      );
    }
  }

  /** Checks that a snapshot which replaces the log includes all committed entries that it drops. */
  private onReset(
    host: RuledHost,
    group: GroupId,
    { terms }: GroupImage,
    reset: { readonly index: number; readonly term: number },
  ): void {
    const { decidedTerms } = this.facts(group);
    if (reset.index > 1 && decidedTerms[reset.index] !== reset.term) {
      fail(
        `node ${host.member} installed a snapshot of group ${group} at ${reset.term}/${reset.index}, but the committed entry there has term ${String(decidedTerms[reset.index])}`,
      );
    }
    const lost = decidedTerms.findIndex((term, index) => index > reset.index && terms[index] === term);
    if (lost > 0) {
      fail(
        `node ${host.member} dropped the committed entry ${decidedTerms[lost]}/${lost} of group ${group} for a snapshot at ${reset.index}`,
      );
    }
  }

  private onTruncation(
    host: RuledHost,
    group: GroupId,
    image: GroupImage,
    entries: readonly LogEntry[],
  ): void {
    const first = entries[0] as LogEntry;
    const { decidedTerms } = this.facts(group);
    for (const { index, term } of entries) {
      const decided = decidedTerms[index];
      if (decided !== undefined && decided !== term && image.terms[index] === decided) {
        fail(
          `node ${host.member} replaced the committed entry ${decided}/${index} of group ${group} with ${term}/${index}`,
        );
      }
    }
    const leading = host.statuses().find((status) => status.group === group && status.role === 'leader');
    if (leading?.term === first.term) {
      fail(
        `leader append-only: node ${host.member} replaced its entries of group ${group} from ${first.index} on while leading term ${first.term}`,
      );
    }
  }

  private checkVote(host: RuledHost, group: GroupId, { term }: Message, vote: MemberId): void {
    this.onVote(host.member, group, term, vote);
    const { hardState } = host.image.durable(group);
    const isDurable = hardState.term > term || (hardState.term === term && hardState.vote === vote);
    if (!isDurable) {
      fail(
        `node ${host.member} sent its vote for ${vote} in term ${term} of group ${group}, but only term ${hardState.term}, vote ${hardState.vote} is durable`,
      );
    }
  }

  private onVote(member: MemberId, group: GroupId, term: number, vote: number): void {
    if (vote === 0) return;
    const { votes } = this.facts(group);
    const key = `${member} ${term}`;
    const known = votes.get(key);
    if (known === undefined) votes.set(key, vote as MemberId);
    else if (known !== vote)
      fail(`node ${member} voted for both ${known} and ${vote} in term ${term} of group ${group}`);
  }

  private checkAcknowledgement(host: RuledHost, group: GroupId, { term, index, to }: Message): void {
    const durable = host.image.durable(group);
    if (durable.hardState.term < term || lastIndexOf(durable) < index) {
      fail(
        `node ${host.member} acknowledged index ${index} in term ${term} of group ${group}, but only index ${lastIndexOf(durable)} in term ${durable.hardState.term} is durable`,
      );
    }
    const leader = this.hosts.get(to);
    const leading = leader?.statuses().find((status) => status.group === group && status.role === 'leader');
    if (leader === undefined || leading?.term !== term || index <= durable.floorIndex) return;
    const [here, there] = [durable.terms[index], leader.image.view(group).terms[index]];
    if (there !== undefined && here !== there) {
      fail(
        `node ${host.member} acknowledged entry ${there}/${index} of group ${group} to its leader, but ${String(here)}/${index} is durable`,
      );
    }
  }

  private holders(group: GroupId, index: number): MemberId[] {
    const { decidedTerms, corruptLogs } = this.facts(group);
    const term = decidedTerms[index];
    const holding = corruptLogs.filter(({ log }) => contains(log, index, term)).map(({ member }) => member);
    for (const { member, image } of this.hosts.values()) {
      if (contains(image.durable(group), index, term)) holding.push(member);
    }
    return holding;
  }

  private facts(group: GroupId): GroupFacts {
    let facts = this.groups.get(group);
    if (facts === undefined) {
      facts = noFacts();
      this.groups.set(group, facts);
    }
    return facts;
  }
}

function entryKey(index: number, term: number): number {
  return index * TERM_SPAN + term;
}

function contains({ terms, floorIndex }: GroupImage, index: number, term: number | undefined): boolean {
  return floorIndex > index || terms[index] === term;
}

function fail(what: string): never {
  throw new SimulationFailure(what);
}

function hashBytes(bytes: Uint8Array, kind: number): number {
  let hash = hashText(String(kind));
  for (let at = 0; at < bytes.length; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x01000193);
  return hash;
}
