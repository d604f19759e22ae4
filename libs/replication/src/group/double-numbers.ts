import { isWithinDoubles, type Operation, parseExactJson } from '#contracts';
import { upgradePending } from '../errors';

/**
 * Adapts operations for a cluster in which some node reads every number as a double. Patches and erasures have the same
 * result on that node only while all stored numbers are printed as JavaScript prints them. So `1.0` becomes `1`, and a
 * number that would change its value is refused.
 */
export function withDoubleNumbers(operations: readonly Operation[]): readonly Operation[] {
  return operations.map(adapted);
}

function adapted(operation: Operation): Operation {
  if (operation.op === 'put') return { ...operation, bodyJson: printed(operation.bodyJson) };
  return operation.op === 'patch' ? { ...operation, patchJson: printed(operation.patchJson) } : operation;
}

function printed(json: string): string {
  const value = parseExactJson(json);
  if (!isWithinDoubles(value)) throw upgradePending();
  return JSON.stringify(value);
}
