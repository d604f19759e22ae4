import {
  type Call,
  type CallsCommand,
  countFirings,
  LIMITS,
  type Operation,
  RUN_IDS,
  type RunAction,
  type RunsCommand,
  StateError,
  type StreamOperation,
  type StreamsCommand,
  type WriteCommand,
} from '#contracts';
import { isWorkOfRun, type StateReader, type Usage } from '#state-machine';
import { type Quota, QUOTA_RESOURCES, type QuotaResource } from '../../cluster/documents';

/** The commands that can add data to a namespace. */
export type GrowingCommand = WriteCommand | StreamsCommand | CallsCommand | RunsCommand;

type GrowingOperation = Operation | StreamOperation | { readonly op: 'put' | 'create'; readonly id: string };

export function operationsOf(command: GrowingCommand | Call): readonly GrowingOperation[] {
  if (command.kind === 'runs') return operationsOfRuns(command.action);
  if (command.kind === 'calls') return command.calls.flatMap(operationsOf);
  if ('merge' in command && command.merge?.streams)
    return [...command.operations, ...command.merge.streams.operations];
  return command.kind === 'append' ? [command.operation] : command.operations;
}

function operationsOfRuns(action: RunAction): readonly GrowingOperation[] {
  if (action.type === 'batch') return [...action.operations, ...action.sends.flatMap(operationsOfRuns)];
  if (action.type === 'put_trigger') return [{ op: 'put', id: RUN_IDS.trigger + action.id }];
  if (action.type === 'fire')
    return action.firings.map(({ id }) => ({ op: 'put', id: RUN_IDS.trigger + id }));
  if (action.type !== 'send') return [];
  return [
    { op: 'put', id: RUN_IDS.run + action.id },
    { op: 'put', id: RUN_IDS.queue + action.thread },
    { op: 'create', id: RUN_IDS.events + action.key },
  ];
}

/** Returns a resource that would grow beyond its limit. A namespace above a limit may keep or reduce its usage. */
export function exceededResource(quota: Quota, usage: Usage, growth: Usage): QuotaResource | undefined {
  return QUOTA_RESOURCES.find(
    (one) => growth[one] > 0 && usage[one] + growth[one] > (quota[one] ?? Infinity),
  );
}

/** Whether a namespace has no room left for the events and results of the runs that it has accepted. */
export function exceedsAllowance({ objects = Infinity, bytes = Infinity }: Quota, usage: Usage): boolean {
  return (
    usage.objects >= objects + LIMITS.runAllowanceObjects || usage.bytes >= bytes + LIMITS.runAllowanceBytes
  );
}

/** Returns the quota for a write. Under the lease of a run, it can use the allowance: it may store the result of a step. */
export function quotaFor(write: GrowingCommand | Call, quota: Quota, reader: StateReader, ns: string): Quota {
  const operations = operationsOf(write);
  const ids = operations.map(({ id }) => id);
  const fences = [write, ...operations].flatMap((part) => ('fence' in part && part.fence) || []);
  if (!fences.some(({ key }) => isWorkOfRun(reader, ns, { leaseKey: key, ids }))) return quota;
  const { objects = Infinity, bytes = Infinity, streams = Infinity } = quota;
  const { runAllowanceObjects: more, runAllowanceBytes } = LIMITS;
  return { objects: objects + more, bytes: bytes + runAllowanceBytes, streams: streams + more };
}

export function quotaExceeded(quota: Quota, resource: QuotaResource): StateError {
  const limit = quota[resource];
  return new StateError(
    'quota_exceeded',
    `The write would exceed the namespace's quota of ${limit} ${resource}. Delete data, or ask an operator to raise the quota.`,
    { resource, limit },
  );
}

/** JSON escapes a byte with at most six. */
const ESCAPED = 6;
/** Upper limit for the fields that the server adds to an object. */
const OWN_FIELDS_BYTES = 4_096;
const LABELS_BYTES = ESCAPED * (LIMITS.typeBytes + 2 * LIMITS.tags * LIMITS.tagBytes);

/** Returns an upper limit for the growth by a command, in any state. */
export function maxGrowth(command: GrowingCommand, commandBytes: number): Usage {
  // A successor is a copy of a stored run. It also needs a queue, and a result that names it.
  if (command.kind === 'runs' && command.action.type === 'retry')
    return { objects: 3, bytes: 2 * LIMITS.writeBytes, streams: 0 };
  // A firing copies the input of its trigger into a run, and may need a queue.
  if (command.kind === 'runs' && command.action.type === 'fire') {
    const runs = countFirings(command.action);
    return { objects: 2 * runs, bytes: runs * (LIMITS.triggerBytes + 3 * OWN_FIELDS_BYTES), streams: runs };
  }
  const growth = { objects: 0, bytes: ESCAPED * commandBytes, streams: 0 };
  for (const operation of operationsOf(command)) {
    growth.bytes += OWN_FIELDS_BYTES;
    if (operation.op === 'put') growth.objects += 1;
    if (operation.op === 'create') growth.streams += 1;
    // A short JSON Patch can copy large values.
    if (operation.op === 'patch') growth.bytes += operation.limitBytes + LABELS_BYTES;
  }
  return growth;
}
