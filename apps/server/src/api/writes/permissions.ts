import { type CommandOutcome, type Operation, type OperationResult, StateError } from '#contracts';
import { parseJsonPatch } from '#state-machine';
import type { Access, CapabilityOperation } from '../../auth';

type Grants = ReadonlySet<string>;
type Rejection = Extract<CommandOutcome, { kind: 'rejected' }>;

/**
 * Checks the permissions of each operation, in addition to the `PUT` that the route requires. A put with a time to
 * live eventually deletes the object it replaces. Without `DELETE`, such a put may only create: the returned
 * operation has that condition, which is checked when the write is applied.
 */
export function grantedOperations(
  { ns, capability }: Access,
  operations: readonly Operation[],
): readonly Operation[] {
  if (!capability) return operations;
  const grants = capability.operations;
  for (const operation of operations) {
    const missing = neededFor(operation, grants).find((needed) => !grants.has(needed));
    if (missing !== undefined) throw denied(missing, ns);
  }
  if (grants.has('DELETE')) return operations;
  return operations.map((operation) =>
    operation.op === 'put' && operation.ttlSeconds !== undefined && !operation.ifNoneMatch
      ? { ...operation, ifNoneMatch: true }
      : operation,
  );
}

function neededFor(operation: Operation, grants: Grants): readonly CapabilityOperation[] {
  switch (operation.op) {
    case 'put':
      return operation.ttlSeconds !== undefined && operation.ifMatch !== undefined
        ? ['PUT', 'DELETE']
        : ['PUT'];
    case 'patch':
      if (grants.has('GET') && grants.has('DELETE')) return ['PUT'];
      return operation.format === 'merge'
        ? ['PUT', ...(expires(JSON.parse(operation.patchJson)) ? (['DELETE'] as const) : [])]
        : ['PUT', ...neededForJsonPatch(JSON.parse(operation.patchJson))];
    case 'delete':
      return ['DELETE'];
    case 'check':
      return ['GET'];
  }
}

/**
 * Returns the permissions for a JSON Patch. The success of `test`, `copy` and `move` reveals values of the object, so
 * they require `GET`.
 */
function neededForJsonPatch(patch: unknown): readonly CapabilityOperation[] {
  const parsed = parseJsonPatch(patch);
  if (parsed.kind === 'malformed') throw new Error('malformed JSON Patch after successful validation');
  return parsed.operations.flatMap((operation): readonly CapabilityOperation[] => {
    const [member] = operation.path;
    const mayExpire = member === undefined || member === 'ttl_seconds';
    switch (operation.op) {
      case 'remove':
        return [];
      case 'test':
        return ['GET'];
      case 'copy':
      case 'move':
        return mayExpire ? ['GET', 'DELETE'] : ['GET'];
      case 'add':
      case 'replace': {
        const fields = member === undefined ? operation.value : { ttl_seconds: operation.value };
        return mayExpire && expires(fields) ? ['DELETE'] : [];
      }
    }
  });
}

function expires(fields: unknown): boolean {
  const { ttl_seconds: ttlSeconds = null } = (fields ?? {}) as { readonly ttl_seconds?: unknown };
  return ttlSeconds !== null;
}

/**
 * Converts a rejected write into its error. If a condition added by {@link grantedOperations} failed, the token lacks
 * `DELETE`.
 */
export function rejectionOf(
  { code, detail, extras }: Rejection,
  requested: readonly Operation[],
  granted: readonly Operation[],
  ns: string,
): StateError {
  const failed =
    requested.length === 1 ? 0 : requested.findIndex((_, at) => extras?.errors?.[0]?.field === `ops[${at}]`);
  return code === 'precondition_failed' && granted[failed] !== requested[failed]
    ? denied('DELETE', ns)
    : new StateError(code, detail, extras);
}

export function denied(operation: CapabilityOperation, ns: string): StateError {
  const reason =
    operation === 'DELETE'
      ? ' Setting a time to live on an existing object requires it too; a patch without ttl_seconds renews the current one.'
      : '';
  return new StateError(
    'operation_denied',
    `The token does not grant the operation ${operation} on the namespace ${ns}. Use a token whose ops claim contains it.${reason}`,
  );
}

const AFTER_ID = Buffer.from(',"ns":"');

/** Filters the results for a token. Without `GET`, it receives only the ids and versions of the objects it wrote. */
export function visibleResults(
  { ns, capability }: Access,
  done: Extract<CommandOutcome, { kind: 'done' }>,
): readonly OperationResult[] {
  return !capability || capability.operations.has('GET') ? done.results : versionsOnly(ns, done);
}

/** Reduces each object among the results to its id, namespace and version. */
export function versionsOnly(
  ns: string,
  { commitSeq, results }: Extract<CommandOutcome, { kind: 'done' }>,
): readonly OperationResult[] {
  return results.map((result) => {
    if (result.kind !== 'object') return result;
    // The id is the first field and its quotes are escaped, so it cannot contain these bytes.
    const json = Buffer.from(result.json.buffer, result.json.byteOffset, result.json.length);
    const id = json.toString('utf8', 0, json.indexOf(AFTER_ID));
    return { kind: 'object', json: Buffer.from(`${id},"ns":"${ns}","commit_seq":${commitSeq}}`) };
  });
}
