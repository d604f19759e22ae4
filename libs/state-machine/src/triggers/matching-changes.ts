// Compares the history of a namespace with the filters of its triggers. Only the leader does this, outside of the log.
import { encodeUtf8 } from '#codec';
import { type ChangeCursor, RUN_IDS, RUN_TYPES, WAKE_TAGS, type WhereCondition } from '#contracts';
import { isIdOfRuns } from '../batch/batch-state';
import { ObjectFilter } from '../planner/object-filter';
import { ChangeRow } from '../rows/change-row';
import { readLabels } from '../rows/head-row';
import type { NamespaceRow } from '../rows/namespaces';
import { trailingFields } from '../rows/trailing-fields';
import { Table } from '../store/format';
import { hasPrefix } from '../store/key-map';
import { changeKey, namespacePrefix, prefixRange, readPosition } from '../store/keys';
import type { StateReader } from '../store/state-reader';
import { costOf, meets, parseWhere } from '../where/where';
import type { StoredRow } from './read-triggers';
import type { StoredTrigger } from './stored-trigger';

const RUN_PREFIX = encodeUtf8(RUN_IDS.run);
/** One page reads this many changes, or does this much work in bytes. */
const PAGE_CHANGES = 512;
const PAGE_BYTES = 2_097_152;
/** The work for which the writers of one batch wait. */
const WRITER_BYTES = 262_144;

/** The filter of one version of a trigger, prepared for comparisons with rows. */
export class ChangeMatcher {
  /** The work of comparing one byte of a body. */
  readonly cost: number;
  private readonly objects: ObjectFilter;
  private readonly where: readonly WhereCondition[];
  private readonly asksForRuns: boolean;

  constructor(readonly trigger: StoredTrigger) {
    const { prefix, type, tags, where = {} } = trigger.definition.changes ?? {};
    const parsed = parseWhere(where);
    if (parsed.kind === 'malformed') throw new Error('a stored trigger has a malformed filter');
    this.objects = new ObjectFilter({ prefix, type, tags });
    this.where = parsed.conditions;
    this.cost = costOf(this.where);
    this.asksForRuns = type === RUN_TYPES.run || prefix?.startsWith(RUN_IDS.all) === true;
  }

  /** Whether the id, the type and the tags of a put match. */
  mayMatch({ id, labels }: Pick<ChangeRow, 'id' | 'labels'>): boolean {
    if (!this.objects.matchesId(id) || !this.objects.matchesLabels(labels)) return false;
    return !isIdOfRuns(id) || (this.asksForRuns && hasPrefix(id, 0, RUN_PREFIX));
  }

  /** Decides about a put that {@link mayMatch}. `ended` reads the version that it has replaced. */
  fires(change: ChangeRow, seq: number, ended: () => ChangeRow | undefined): boolean {
    const { id, progress } = this.trigger;
    const isRewound = progress.rewound?.some(([first, last]) => first <= seq && seq <= last) === true;
    if (isRewound || !this.matchesBody(change)) return false;
    const { trigger: writer, attempts = 0 } = trailingFields(change);
    if (writer === id) return false;
    if (isIdOfRuns(change.id)) {
      // The server writes a run several times in one state.
      const before = ended();
      const hasMatched = before !== undefined && this.mayMatch(before) && this.matchesBody(before);
      const { tags } = readLabels(change.labels);
      // Two triggers on failures would fire each other during an outage.
      return !hasMatched && tags[WAKE_TAGS.trigger] !== id && !Object.hasOwn(tags, WAKE_TAGS.hook);
    }
    return attempts === 0 || !isClaim(change, attempts, ended());
  }

  matchesBody({ json, body }: ChangeRow): boolean {
    return meets(json, body.start, this.where);
  }
}

/** A claim stores the same content again, with one more attempt. */
function isClaim(change: ChangeRow, attempts: number, before: ChangeRow | undefined): boolean {
  if (!before) return false;
  const { commit, attempts: earlier = 0 } = trailingFields(before);
  return earlier + 1 === attempts && commit === trailingFields(change).commit;
}

/**
 * Returns the cursor behind the rows of new changes if no filter can match any of them; otherwise `undefined`. It also does
 * so if the comparison would delay their writer.
 */
export function cursorBehind(
  rows: readonly StoredRow[],
  matchers: readonly ChangeMatcher[],
): ChangeCursor | undefined {
  let lastSeq = 0;
  let bytes = 0;
  for (const [key, row] of rows) {
    lastSeq = Math.max(lastSeq, readPosition(key).seq);
    const change = new ChangeRow(row);
    if (!change.isPut) continue;
    const labelled = { id: change.id, labels: change.labels };
    for (const matcher of matchers) {
      if (!matcher.mayMatch(labelled)) continue;
      bytes += matcher.cost * change.jsonBytes;
      if (bytes > WRITER_BYTES || matcher.matchesBody(change)) return undefined;
    }
  }
  return [lastSeq + 1, 0];
}

export interface MatchingChanges {
  /** For each matcher. */
  readonly matches: readonly (readonly ChangeCursor[])[];
  /** The first change that was not compared, and the number of those that were. */
  readonly next: ChangeCursor;
  readonly compared: number;
}

/**
 * Reads one page of changes from a cursor on. It ends after about `limit` matches. Where compaction has passed, the history
 * still has the changes that have stored the live objects.
 */
export function matchingChanges(
  reader: StateReader,
  { number: ns, commitSeq }: NamespaceRow,
  matchers: readonly ChangeMatcher[],
  { from, limit }: { readonly from: ChangeCursor; readonly limit: number },
): MatchingChanges {
  const matches = matchers.map((): ChangeCursor[] => []);
  const { lt } = prefixRange(namespacePrefix(Table.changes, ns));
  let compared = 0;
  let found = 0;
  let bytes = 0;
  for (const [key, row] of reader.scan({ gte: changeKey(ns, ...from), lt, limit: PAGE_CHANGES + 1 })) {
    const { seq, operation } = readPosition(key);
    if (compared === PAGE_CHANGES || found >= limit || bytes >= PAGE_BYTES)
      return { matches, next: [seq, operation], compared };
    compared += 1;
    bytes += row.length;
    const change = new ChangeRow(row);
    if (!change.isPut) continue;
    for (const [at, matcher] of matchers.entries()) {
      if (!matcher.mayMatch(change)) continue;
      bytes += matcher.cost * change.jsonBytes;
      if (!matcher.fires(change, seq, () => endedBy(reader, ns, change))) continue;
      matches[at]?.push([seq, operation]);
      found += 1;
    }
  }
  return { matches, next: [commitSeq + 1, 0], compared };
}

function endedBy(
  reader: StateReader,
  ns: number,
  { endedSeq, endedOperation }: ChangeRow,
): ChangeRow | undefined {
  const row = endedSeq === 0 ? undefined : reader.get(changeKey(ns, endedSeq, endedOperation));
  return row && new ChangeRow(row);
}
