import { encodeCommand } from '#codec';
import {
  type BuildCommand,
  CALLS_LEVEL,
  type CallsCommand,
  type ClientCommand,
  type Command,
  type CompactCommand,
  CONDITIONAL_DELETES_LEVEL,
  COPIES_LEVEL,
  countFirings,
  EARLY_ROUND,
  type ErasureCommand,
  type ExpireCommand,
  FENCED_APPENDS_LEVEL,
  type ForkCommand,
  type ImportCommand,
  isTriggerAction,
  LIMITS,
  needsListener,
  receivesMessages,
  RUNS_LEVEL,
  type RunsCommand,
  type StreamOperation,
  type StreamsCommand,
  type WriteCommand,
} from '#contracts';
import { Rules } from '#state-machine';
import { tooLarge, upgradePending } from '../errors';
import type { CopyWork } from '../protocol/disk-reports';
import {
  BUDGET_LEVEL,
  BULK_LEVEL,
  CLAIM_LEVEL,
  CREATED_AT_LEVEL,
  DISCARD_LEVEL,
  EARLY_ROUNDS_LEVEL,
  EXACT_NUMBERS_LEVEL,
  FIRST_LEVEL,
  FORK_RECORDS_LEVEL,
  FORKS_LEVEL,
  HISTORY_LEVEL,
  LIVE_MOVES_LEVEL,
  OWN_RETENTION_LEVEL,
  PATTERNS_LEVEL,
  PERMITS_LEVEL,
  PROVENANCE_LEVEL,
  REMOVALS_LEVEL,
  REWINDS_LEVEL,
  RULES_LEVEL,
  RUN_ERRORS_LEVEL,
  STAYS_LEVEL,
  STREAMS_LEVEL,
  WAKES_LEVEL,
} from '../protocol/levels';
import { withDoubleNumbers } from './double-numbers';

/** The conditions under which one kind of command may enter the log. */
export interface CommandRule<Kind extends Command = Command> {
  /** The level that every node must have, or a replica would stop at the command. */
  readonly level: number | ((command: Kind) => number);
  /** Whether it can add data. Such commands are refused while the leader's disk is nearly full. */
  readonly grows: boolean | ((command: Kind) => boolean);
  /** Set if it can be a step of a copy. Such a step needs room on the disks of all members; see {@link copyStepOf}. */
  readonly copies?: (command: Kind) => CopyStep | undefined;
  /**
   * - `ownership`: the group accepts writes of the command's namespace.
   * - `servedRows`: the command changes the rows of many namespaces, and skips those that the group doesn't serve.
   * - `readyLeader`: the leader has applied all entries of earlier terms. The two values above include this.
   * - `leader`: any leader may propose it.
   */
  readonly needs:
    | (Kind extends { readonly ns: string } ? 'ownership' : never)
    | ('servedOnly' extends keyof Kind ? 'servedRows' : never)
    | 'readyLeader'
    | 'leader';
  /**
   * - `client`: any node within the regions of the group may forward it. It is traced, and limited to `LIMITS.writeBytes`.
   * - `node`: any node may forward it.
   * - `leader`: only the leader creates it.
   */
  readonly sender: 'client' | 'node' | 'leader';
  /** Gives a client's command exactly the options that every node supports at this level. */
  readonly fit?: (command: Kind, level: number) => Kind;
}

/** A command that adds copied data to a namespace, with about the bytes that it adds. */
export interface CopyStep {
  readonly work: CopyWork;
  readonly ns: string;
  readonly bytes: number;
}

type CommandRules = {
  readonly [Kind in Command['kind']]: CommandRule<Extract<Command, { readonly kind: Kind }>>;
};

const COMMAND_RULES: CommandRules = {
  write: {
    level: levelOfWrite,
    grows: (write) =>
      storesObjects(write) || write.merge?.streams?.operations.some(({ op }) => op !== 'delete') === true,
    needs: 'ownership',
    sender: 'client',
    fit: fitWrite,
    copies: mergeStep,
  },
  calls: {
    level: levelOfCalls,
    grows: ({ calls }) => calls.some((call) => call.kind === 'append' || storesObjects(call)),
    needs: 'ownership',
    sender: 'client',
  },
  lease: {
    level: FIRST_LEVEL,
    // A held lease can still be renewed and released: a client that lost it could not clean up.
    grows: ({ action }) => action === 'acquire',
    needs: 'ownership',
    sender: 'client',
  },
  streams: {
    level: levelOfStreams,
    grows: ({ operations }) => operations.some(({ op }) => op === 'create' || op === 'append'),
    needs: 'ownership',
    sender: 'client',
  },
  runs: { level: levelOfRuns, grows: growsRuns, needs: 'ownership', sender: 'client' },
  fork: {
    level: ({ step }) =>
      step.action === 'discard' || step.action === 'unlink' ? DISCARD_LEVEL : FORKS_LEVEL,
    grows: ({ step }) => step.action !== 'discard' && step.action !== 'unlink',
    needs: 'ownership',
    sender: 'client',
    fit: fitFork,
    copies: forkStep,
  },
  // The leader reserves the room of a rewind once it is planned. One that only deletes needs none.
  rewind: { level: REWINDS_LEVEL, grows: false, needs: 'ownership', sender: 'client' },
  rewindStep: {
    level: REWINDS_LEVEL,
    grows: false,
    needs: 'ownership',
    sender: 'leader',
    copies: ({ ns }) => ({ work: 'rewind', ns, bytes: 0 }),
  },
  remove: { level: BULK_LEVEL, grows: false, needs: 'ownership', sender: 'client' },
  erasure: { level: levelOfErasure, grows: false, needs: 'ownership', sender: 'client' },
  claim: { level: CLAIM_LEVEL, grows: true, needs: 'ownership', sender: 'leader' },
  trim: {
    level: ({ cutoff }) => (cutoff ? OWN_RETENTION_LEVEL : HISTORY_LEVEL),
    grows: false,
    needs: 'ownership',
    sender: 'leader',
  },
  erasureStep: { level: HISTORY_LEVEL, grows: false, needs: 'ownership', sender: 'leader' },
  erasureRound: {
    level: ({ round }) => (round === EARLY_ROUND ? EARLY_ROUNDS_LEVEL : HISTORY_LEVEL),
    grows: false,
    needs: 'readyLeader',
    sender: 'node',
  },
  removal: { level: REMOVALS_LEVEL, grows: false, needs: 'ownership', sender: 'node' },
  forget: { level: REMOVALS_LEVEL, grows: false, needs: 'readyLeader', sender: 'leader' },
  forgottenNames: { level: PATTERNS_LEVEL, grows: false, needs: 'readyLeader', sender: 'node' },
  indexes: { level: FIRST_LEVEL, grows: false, needs: 'ownership', sender: 'leader' },
  build: { level: FIRST_LEVEL, grows: false, needs: 'ownership', sender: 'leader', copies: buildStep },
  expire: { level: levelOfRemoval, grows: false, needs: 'servedRows', sender: 'leader' },
  compact: { level: levelOfRemoval, grows: false, needs: 'servedRows', sender: 'leader' },
  ownership: { level: FIRST_LEVEL, grows: false, needs: 'readyLeader', sender: 'node' },
  import: { level: FIRST_LEVEL, grows: false, needs: 'readyLeader', sender: 'leader', copies: moveStep },
  dropNamespace: { level: FIRST_LEVEL, grows: false, needs: 'readyLeader', sender: 'leader' },
  rules: {
    level: ({ version }) => (version > Rules.budget ? RUN_ERRORS_LEVEL : RULES_LEVEL),
    grows: false,
    needs: 'leader',
    sender: 'leader',
  },
  snapshot: { level: FIRST_LEVEL, grows: false, needs: 'leader', sender: 'node' },
};

export function ruleOf({ kind }: Command): Omit<CommandRule, 'needs'> & { readonly needs: Need } {
  return COMMAND_RULES[kind] as CommandRule;
}

type Need = CommandRules[Command['kind']]['needs'];

export function growsData(command: Command): boolean {
  const { grows } = ruleOf(command);
  return typeof grows === 'function' ? grows(command) : grows;
}

/** Returns the step of a copy that a command is. `copiedBytes` replaces the estimate of the rule. */
export function copyStepOf({
  command,
  copiedBytes,
}: {
  readonly command: Command;
  readonly copiedBytes?: number | undefined;
}): CopyStep | undefined {
  const step = ruleOf(command).copies?.(command);
  if (step === undefined) return undefined;
  const bytes = copiedBytes ?? step.bytes;
  return bytes === 0 ? undefined : { ...step, bytes };
}

/** Whether a command gives an object or a stream a time to live. */
export function setsTtl(command: Command): boolean {
  if (command.kind === 'runs') return command.action.type !== 'align';
  const hasTtl = (operation: object): boolean => 'ttlSeconds' in operation && Boolean(operation.ttlSeconds);
  return (command.kind === 'calls' ? command.calls : [command]).some((one) =>
    'operations' in one ? one.operations.some(hasTtl) : 'operation' in one && hasTtl(one.operation),
  );
}

/** Throws `not_ready` if some node of a cluster at this level can't apply the command. */
export function refuseUnsupported(command: Command, clusterLevel: number): void {
  const { level } = ruleOf(command);
  if (clusterLevel < (typeof level === 'function' ? level(command) : level)) throw upgradePending();
}

/** Adapts a client's command to a cluster at this level. Throws `not_ready` if that would change its meaning. */
export function fitCommand(command: ClientCommand, level: number): ClientCommand {
  refuseUnsupported(command, level);
  const known =
    level < PROVENANCE_LEVEL && 'provenance' in command ? { ...command, provenance: undefined } : command;
  return (ruleOf(known).fit?.(known, level) ?? known) as ClientCommand;
}

/** Throws `payload_too_large` if a client's command exceeds the limit. */
export function encodeWithinLimit(command: Command, timeMs: number): Uint8Array {
  const bytes = encodeCommand(command, timeMs);
  if (bytes.length > LIMITS.writeBytes && ruleOf(command).sender === 'client')
    throw tooLarge(bytes.length, LIMITS.writeBytes);
  return bytes;
}

function mergeStep(command: WriteCommand): CopyStep | undefined {
  if (command.merge === undefined || !growsData(command)) return undefined;
  return { work: 'merge', ns: command.ns, bytes: encodeCommand(command, 0).length };
}

function forkStep({ ns, entries }: ForkCommand): CopyStep {
  return { work: 'fork', ns, bytes: entries.reduce((sum, { length }) => sum + length, 0) };
}

function buildStep({ ns, limitBytes }: BuildCommand): CopyStep {
  return { work: 'index', ns, bytes: limitBytes };
}

function moveStep({ ns, rows }: ImportCommand): CopyStep | undefined {
  return rows.length === 0 ? undefined : { work: 'move', ns, bytes: rows.length };
}

function storesObjects({ operations }: Pick<WriteCommand, 'operations'>): boolean {
  return operations.some(({ op }) => op === 'put' || op === 'patch');
}

/** A run can still be answered, stopped and ended. */
function growsRuns({ action }: RunsCommand): boolean {
  if (action.type === 'fire') return countFirings(action) > 0;
  if (action.type !== 'report')
    return ['send', 'batch', 'retry', 'claim', 'put_trigger'].includes(action.type);
  return action.reports.some(
    ({ eventsJson, results, starts, take }) =>
      eventsJson !== '' || results.length > 0 || (starts ?? take) !== undefined,
  );
}

function copiesVersions({ operations }: Pick<WriteCommand, 'operations'>): boolean {
  return operations.some((one) => one.op === 'put' && one.copied !== undefined);
}

function hasFenceOrTtl(operation: StreamOperation): boolean {
  return operation.op === 'append' && (operation.fence ?? operation.ttlSeconds) !== undefined;
}

function levelOfStreams({ operations }: StreamsCommand): number {
  if (operations.some((one) => one.op === 'delete' && one.ifObject)) return CONDITIONAL_DELETES_LEVEL;
  return operations.some(hasFenceOrTtl) ? FENCED_APPENDS_LEVEL : STREAMS_LEVEL;
}

function levelOfCalls({ calls }: CallsCommand): number {
  if (calls.some((call) => call.kind === 'append' && hasFenceOrTtl(call.operation)))
    return FENCED_APPENDS_LEVEL;
  return calls.some((call) => call.kind === 'write' && copiesVersions(call)) ? COPIES_LEVEL : CALLS_LEVEL;
}

function levelOfWrite({ operations, merge }: WriteCommand): number {
  if (merge?.streams || copiesVersions({ operations })) return COPIES_LEVEL;
  if (merge !== undefined) return FORKS_LEVEL;
  const hasSchedule = operations.some(
    (one) => one.op === 'put' && (one.notBeforeMs !== undefined || one.attempts !== undefined),
  );
  return hasSchedule ? CLAIM_LEVEL : FIRST_LEVEL;
}

function levelOfRuns({ action }: RunsCommand): number {
  if (action.type === 'batch' || isTriggerAction(action)) return WAKES_LEVEL;
  if (action.type === 'send' && action.ifBusy === 'join') return WAKES_LEVEL;
  if (action.type === 'report' && action.reports.some(receivesMessages)) return WAKES_LEVEL;
  if (action.type === 'discard') return RUN_ERRORS_LEVEL;
  if ('permit' in action && action.permit !== undefined) return PERMITS_LEVEL;
  if (action.type === 'send' && action.fence) return PERMITS_LEVEL;
  if (action.type === 'retry') return action.isFromStep ? RUN_ERRORS_LEVEL : RULES_LEVEL;
  if (action.type === 'claim' && action.listener !== undefined) return STAYS_LEVEL;
  return action.type === 'report' && action.reports.some(needsListener) ? STAYS_LEVEL : RUNS_LEVEL;
}

function levelOfErasure({ filter, coversStreams }: ErasureCommand): number {
  if (filter.runsOf !== undefined) return RUNS_LEVEL;
  if (coversStreams) return COPIES_LEVEL;
  const hasExactNumber = filter.where?.some(({ valueJson }) => valueJson !== undefined) === true;
  return hasExactNumber ? EXACT_NUMBERS_LEVEL : HISTORY_LEVEL;
}

function levelOfRemoval({ servedOnly }: ExpireCommand | CompactCommand): number {
  return servedOnly ? LIVE_MOVES_LEVEL : FIRST_LEVEL;
}

function fitWrite(command: WriteCommand, level: number): WriteCommand {
  const { kind, ns, idempotency, fence, provenance, merge } = command;
  const operations = level < EXACT_NUMBERS_LEVEL ? withDoubleNumbers(command.operations) : command.operations;
  if (level < BUDGET_LEVEL) return { ...command, operations };
  return {
    kind,
    ns,
    operations,
    idempotency,
    fence,
    merge,
    provenance,
    budgetBytes: LIMITS.writeBytes,
    withCreatedAt: level < CREATED_AT_LEVEL ? undefined : true,
    countsHistory: level < HISTORY_LEVEL ? undefined : true,
    withShortRecord: level >= CALLS_LEVEL && wantsShortRecord(command) ? true : undefined,
  };
}

/** Smaller bodies cost little in a record, where they let an erasure tell whether the put matches its filter. */
const SHORT_RECORD_CHARACTERS = 2_048;

/** The retry of a merge has other operations. */
function wantsShortRecord({ idempotency, merge, operations }: WriteCommand): boolean {
  if (idempotency === undefined || merge !== undefined) return false;
  const characters = operations.reduce((sum, one) => sum + (one.op === 'put' ? one.bodyJson.length : 0), 0);
  return characters >= SHORT_RECORD_CHARACTERS;
}

function fitFork(command: ForkCommand, level: number): ForkCommand {
  if (command.step.action !== 'finish' || level >= FORK_RECORDS_LEVEL) return command;
  return { ...command, step: { ...command.step, keepsRecords: undefined } };
}
