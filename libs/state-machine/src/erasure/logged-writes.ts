// Compares the writes in a log with erasures. A refused write leaves its content there, but no version in the state.
import { commandNamespace, decodeCommand, encodeUtf8 } from '#codec';
import { type ErasureFilter, type Operation, RUN_IDS } from '#contracts';
import { ObjectFilter } from '../planner/object-filter';
import { mayMatchRuns } from '../runs/filters';
import { meets } from '../where/where';

/** Whether a command has a put or a patch in this namespace that may match one of the filters. */
export function hasMatchingWrite(bytes: Uint8Array, ns: string, filters: readonly ErasureFilter[]): boolean {
  const target = commandNamespace(bytes);
  if (target?.ns !== ns || !target.isWrite) return false;
  const { command } = decodeCommand(bytes);
  if (command.kind === 'runs') {
    const operations = command.action.type === 'batch' ? command.action.operations : [];
    if (operations.some((one) => filters.some((filter) => mayMatch(one, filter)))) return true;
    // Other actions don't name their thread.
    const { thread } = command.action as { readonly thread?: string };
    const mayBe = (wanted = thread): boolean => wanted === (thread ?? wanted);
    return filters.some(
      (one) =>
        (one.runsOf !== undefined && mayBe(one.runsOf)) || (mayMatchRuns(one) && mayBe(one.tags?.['thread'])),
    );
  }
  return (command.kind === 'calls' ? command.calls : [command]).some(
    (call) =>
      call.kind === 'write' && call.operations.some((one) => filters.some((filter) => mayMatch(one, filter))),
  );
}

function mayMatch(operation: Operation, filter: ErasureFilter): boolean {
  const { type, tags = {}, where = [], runsOf: thread } = filter;
  if (thread !== undefined && mayMatch(operation, { prefix: RUN_IDS.all, tags: { thread } })) return true;
  if (operation.op === 'delete' || operation.op === 'check') return false;
  if (!new ObjectFilter(filter).matchesId(encodeUtf8(operation.id))) return false;
  if (operation.op === 'put')
    return (
      (type === undefined || type === operation.type) &&
      Object.entries(tags).every(([name, value]) => operation.tags[name] === value) &&
      meets(encodeUtf8(operation.bodyJson), 0, where)
    );
  // The result of a refused patch is unknown. It can only match if the patch sets a field that the filter compares.
  const compared = [
    type !== undefined && 'type',
    Object.keys(tags).length > 0 && 'tags',
    where.length > 0 && 'body',
  ];
  const fields = compared.filter((name) => name !== false);
  return fields.length === 0 || fields.some((name) => operation.patchJson.includes(name));
}
