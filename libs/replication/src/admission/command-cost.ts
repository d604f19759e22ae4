import {
  type Call,
  type Command,
  countFirings,
  type Operation,
  type RunAction,
  type StreamOperation,
} from '#contracts';
import { evaluateRead, type StateReader } from '#state-machine';

// The time that a leader needs to replicate and apply a command. Only the proportions matter: see `CommitWindow`.
const COMMAND_MS = 0.02;
const OPERATION_MS = 0.02;
/** A transition of a run changes its object, its queue and its stream. */
const TRANSITION_MS = 0.1;
const TAG_MS = 0.005;
const BYTE_MS = 0.000_01;
/** A patch parses and rewrites its whole object. */
const PATCHED_BYTE_MS = 0.000_03;
/** The objects that a command patches are read up to this size. The further ones are assumed to be like them. */
const MEASURED_BYTES = 65_536;

/** Estimates the work of a command. `state` supplies the sizes of patched objects, if this node has them. */
export function costOfCommand(command: Command, state: StateReader | undefined): number {
  let costMs = COMMAND_MS;
  let patchedBytes = 0;
  let measuredBytes = 0;
  const addOperation = (ns: string, operation: Operation): void => {
    costMs += OPERATION_MS;
    if (operation.op === 'put')
      costMs += operation.bodyJson.length * BYTE_MS + Object.keys(operation.tags).length * TAG_MS;
    if (operation.op !== 'patch') return;
    if (state && measuredBytes < MEASURED_BYTES)
      measuredBytes += patchedBytes = sizeOf(state, ns, operation.id);
    costMs += (operation.patchJson.length + patchedBytes) * PATCHED_BYTE_MS;
  };
  const addStream = (operation: StreamOperation): void =>
    void (costMs += OPERATION_MS + ('data' in operation ? operation.data.length * BYTE_MS : 0));
  const addCall = (ns: string, call: Call): void =>
    call.kind === 'append'
      ? addStream(call.operation)
      : call.operations.forEach((one) => addOperation(ns, one));

  if (command.kind === 'write') addCall(command.ns, command);
  else if (command.kind === 'calls') for (const call of command.calls) addCall(command.ns, call);
  else if (command.kind === 'streams') command.operations.forEach(addStream);
  else if (command.kind === 'remove') costMs += command.objects.length * OPERATION_MS;
  else if (command.kind === 'claim') costMs += command.candidates.length * OPERATION_MS;
  else if (command.kind === 'runs') costMs += costOfRuns(command.action);
  else if (command.kind === 'fork')
    for (const entry of command.entries) costMs += OPERATION_MS + entry.length * BYTE_MS;
  if (command.kind === 'runs' && command.action.type === 'batch')
    for (const operation of command.action.operations) addOperation(command.ns, operation);
  return costMs;
}

function costOfRuns(action: RunAction): number {
  if (action.type === 'batch') return action.sends.reduce((sum, send) => sum + costOfRuns(send), 0);
  if (action.type === 'fire') return (countFirings(action) + action.firings.length) * TRANSITION_MS;
  if (action.type === 'claim') return action.candidates.length * TRANSITION_MS;
  if (action.type !== 'report')
    return TRANSITION_MS + (action.type === 'send' ? action.inputJson.length * BYTE_MS : 0);
  let costMs = 0;
  for (const { eventsJson, results, starts = [], stay, end } of action.reports) {
    costMs += OPERATION_MS + eventsJson.length * BYTE_MS + ((end ?? stay) ? TRANSITION_MS : 0);
    for (const { valueJson = '' } of results) costMs += OPERATION_MS + valueJson.length * BYTE_MS;
    for (const start of starts)
      costMs += TRANSITION_MS + ('inputJson' in start ? start.inputJson.length * BYTE_MS : 0);
  }
  return costMs;
}

function sizeOf(state: StateReader, ns: string, id: string): number {
  try {
    const outcome = evaluateRead(state, { kind: 'get', ns, id });
    return outcome.kind === 'object' ? outcome.json.length : 0;
  } catch {
    // The state is corrupt or closed here. The other replicas can still apply the patch.
    return 0;
  }
}
