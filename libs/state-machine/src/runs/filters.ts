// Compares the filters of deletions, erasures and claims with the objects of runs.
import { compareBytes, encodeUtf8, prefixEnd } from '#codec';
import { RUN_IDS, RUN_STATUSES, RUN_TYPES, WAKE_TAG_PREFIX } from '#contracts';
import { type ObjectConditions, ObjectFilter } from '../planner/object-filter';

type Filter = ObjectConditions & { readonly where?: readonly unknown[] };

const FIRST_ID = encodeUtf8(RUN_IDS.all);
const END_OF_IDS = prefixEnd(FIRST_ID);

/** Whether a filter can match an object of runs, whatever the namespace contains. */
export function mayMatchRuns(filter: Filter): boolean {
  const { type, tags = {} } = filter;
  const { first, end } = new ObjectFilter(filter);
  return (
    compareBytes(first, END_OF_IDS) < 0 &&
    (end === undefined || compareBytes(end, FIRST_ID) > 0) &&
    (type === undefined || Object.values(RUN_TYPES).some((one) => one === type)) &&
    Object.entries(tags).every(([name, value]) => isTagOfRuns(name, value))
  );
}

function isTagOfRuns(name: string, value: string): boolean {
  if (name === 'status') return RUN_STATUSES.some((one) => one === value);
  if (name.startsWith(WAKE_TAG_PREFIX)) return true;
  if (name === 'state') return value === 'ready' || value === 'waiting';
  return [
    'thread',
    'events',
    'stopping',
    'agent',
    'parent',
    'children',
    'paused',
    'listener',
    'idle_token',
    'kept',
    'successor',
  ].includes(name);
}

/** Whether a filter matches either all objects of a thread's runs or none. */
export function matchesWholeThreads({ prefix = '', type, ids, where = [], tags = {} }: Filter): boolean {
  const hasOnlyThread = Object.keys(tags).every((name) => name === 'thread');
  return (
    RUN_IDS.all.startsWith(prefix) &&
    type === undefined &&
    ids === undefined &&
    where.length === 0 &&
    hasOnlyThread
  );
}
