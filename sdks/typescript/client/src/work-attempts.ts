// The server counts the claims of a task in `attempts`, and every write keeps the number. A task is abandoned only after
// consecutive failures of one version, so a worker starts the count again after a success and for a new version.
import { ConfigurationError } from './errors.js';
import type { BatchOperation, MergePatch, Patch, StoredObject, Version } from './objects.js';

/** No worker claims an abandoned task until this time is removed. */
export const NEVER = '9999-12-31T23:59:59.000Z';
/** The versions of a task that a worker reads to find its earlier claims. */
export const HISTORY_VERSIONS = 32;

/** The runs of the claimed version of a task, according to its history. */
export interface Runs {
  /** The number of claims since a client wrote the task after a worker had postponed or abandoned it. */
  readonly attempts: number;
  /** Whether the version may be newer: a worker died, and either its handler or a producer wrote the task. */
  readonly mayBeNew: boolean;
}

/** Reads the history of a claimed task, newest first. */
export function runsOf(task: StoredObject, history: readonly Version[]): Runs {
  const claims = task.attempts ?? 1;
  const earlier = history.filter(({ commit_seq: seq }) => seq < task.commit_seq);
  for (let claim = claims - 1; claim > 0; claim--) {
    // The claim and the writes after it, oldest first.
    const versions: StoredObject[] = [];
    for (let next = earlier[0]; next && !next.deleted && next.attempts === claim; next = earlier[0])
      versions.unshift(earlier.shift() as StoredObject);
    const postponed = versions.map((version, at) => at > 0 && postpones(version, versions[at - 1]));
    const wasAbandoned = versions.some(({ not_before: time }) => time === NEVER);
    if (!wasAbandoned && (versions.length === 1 || postponed.at(-1))) continue;
    if (wasAbandoned || postponed.includes(true)) return { attempts: claims - claim, mayBeNew: false };
    return { attempts: claims, mayBeNew: versions.length > 0 || claim === claims - 1 };
  }
  return { attempts: claims, mayBeNew: false };
}

function postpones(version: StoredObject, before: StoredObject | undefined): boolean {
  if (version.not_before === undefined || version.not_before === before?.not_before) return false;
  return version.commit === before?.commit;
}

/** Adds the end of the count to the result of a handler, unless that sets `attempts` itself. */
export function resettingPatch(patch: MergePatch): MergePatch {
  // A number or a `Response`, for example, would be an empty patch, and the task would run indefinitely.
  if (Object.prototype.toString.call(patch) !== '[object Object]') {
    throw new ConfigurationError(
      'the result of the handler is invalid; return a merge patch, a list of batch operations or nothing',
    );
  }
  return { ...patch, attempts: patch.attempts ?? 0 };
}

/** The same for a batch operation on the task. */
export function resettingOperation(operation: BatchOperation): BatchOperation {
  if (operation.op === 'put') return { ...operation, attempts: operation.attempts ?? 0 };
  return operation.op === 'patch' ? { ...operation, patch: resetting(operation.patch) } : operation;
}

function resetting(patch: Patch): Patch {
  if (!Array.isArray(patch)) return resettingPatch(patch as MergePatch);
  const steps = patch as Exclude<Patch, MergePatch>;
  if (steps.some(({ op, path }) => op !== 'test' && path === '/attempts')) return steps;
  return [...steps, { op: 'add', path: '/attempts', value: 0 }];
}
