import { ByteReader, decodeUtf8, encodeUtf8 } from '#codec';
import {
  type ChangeBatch,
  type ChangeEvent,
  type CommandOutcome,
  type CommitSeq,
  type ErasureFilter,
  type ErasureStepCommand,
  type OperationResult,
  RUN_IDS,
  type Tags,
} from '#contracts';
import { dropLease } from '../leases/apply-lease';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { ChangeRow, decodeCommit, encodeCommit, withoutEnded } from '../rows/change-row';
import { Table } from '../store/format';
import { HeadRow, readLabels } from '../rows/head-row';
import { eraseRecord, isDigest, outcomeOfRecord } from '../batch/idempotency';
import { decodeRecord, referredBytes } from '../batch/record-row';
import { keepForRecord } from '../batch/record-versions';
import { findValue } from '../json/json-spans';
import {
  changeKey,
  commitKey,
  headKey,
  joinKey,
  namespacePrefix,
  prefixRange,
  readPosition,
  versionKey,
} from '../store/keys';
import { ObjectFilter } from '../planner/object-filter';
import { keyString } from '../store/key-map';
import { PREFIX_BYTES } from '../moves/portable-rows';
import { readVersion } from '../query/matches';
import { costOf, meets } from '../where/where';
import { decodeVersionEntry } from '../rows/version-index';
import { type Erasure, PHASES } from '../rows/erasure-rows';
import { eraseStream } from '../streams/stored-streams';
import { hasLiveSuccessor } from '../runs/failures';
import { matchesWholeThreads } from '../runs/filters';
import { hasRunRules, readRules, Rules } from '../rows/rules-row';
import { removeTimeline } from '../rows/timeline-rows';
import { resultsOf } from '../runs/stored-run';
import { Descendants } from './descendants';
import { ErasedFirings } from './erased-firings';
import { Marks } from '../batch/erasure-marks';
import { ownedStream, removeOwnedStream } from './owned-streams';
import { comparesOnlyIds, type Selector, selectorOf, selects } from './selector';

type Row = readonly [key: Uint8Array, value: Uint8Array];

/** A put or a deletion, and the key of its change row. */
interface Version {
  readonly key: Uint8Array;
  readonly seq: CommitSeq;
  readonly change: ChangeRow;
}

const SEQUENCE_BYTES = 8;
const CALL_BYTES = 512;
/** The value of a run's marks below command level 10. */
const ANY_POSITION = 1;
const RESULTS = new ObjectFilter({ prefix: RUN_IDS.result });
const RUNS = new ObjectFilter({ prefix: RUN_IDS.run });
const QUOTED = /"(?:[^"\\]|\\.){1,1024}"/g;

/**
 * One bounded step of removing an erasure's rows. A matching version is erased with all earlier versions of its id, oldest
 * first. After every step the history is therefore consistent, as if the oldest remaining version had created the object.
 *
 * Marks record the erased ids and deletions until the idempotency records that refer to them are found.
 */
export class RowErasureStep {
  private spentBytes = 0;
  /** A version matches if any of these selects it. */
  private readonly selectors: readonly Selector[];
  private readonly marks: Marks;
  /** Absent under the rules of 0.3, which erase only the runs of children. */
  private readonly descendants: Descendants | undefined;
  /** Absent under the rules of 0.4. */
  private readonly firings: ErasedFirings | undefined;

  constructor(
    private readonly state: BatchState,
    private readonly ns: OpenNamespace,
    private readonly erasure: Erasure,
    private readonly step: ErasureStepCommand & { readonly tsMs: number },
    /** Replaces the filter of the erasure in a snapshot. No log repeats that work, so the newest rules apply. */
    snapshotSelectors?: readonly Selector[],
  ) {
    this.selectors = snapshotSelectors ?? [selectorOf(erasure.filter ?? {})];
    this.marks = new Marks(state, ns.number);
    if (!snapshotSelectors && readRules(state.rows) < Rules.budget) return;
    const { marks, selectors } = this;
    const shared = {
      erasureId: erasure.id,
      marks,
      spend: (bytes: number): void => this.spend(bytes),
      repeat: (): void => marks.raise(this.repetition, 1),
    };
    const descendants = new Descendants(
      { rules: state.rulesVersion, digest: state.digest, ...shared },
      selectors,
    );
    this.descendants = descendants;
    if (state.rulesVersion >= Rules.runErrors)
      this.firings = new ErasedFirings({ state, ns: ns.number, selectors, descendants, ...shared });
  }

  /** Updates the erasure, and returns the deletions for watchers. */
  run(): readonly ChangeBatch[] {
    const { phase } = this.erasure;
    if (phase === 'objects') return this.deleteObjects();
    if (phase === 'versions') this.eraseVersions();
    if (phase === 'versions' && this.erasure.phase !== phase) this.repeatForResults();
    if (phase === 'streams') this.eraseRemovedStreams();
    if (phase === 'records') for (const [row] of this.scan(Table.idempotencyRecords)) this.checkRecord(row);
    if (phase === 'marks') for (const [[key]] of this.scan(Table.erasureMarks)) this.state.rows.delete(key);
    return [];
  }

  /** Yields the next rows of a table, each with the one behind it. Starts the next phase at the end of the table. */
  private *scan(table: number): Generator<readonly [row: Row, next: Row | undefined]> {
    const { erasure, step } = this;
    const prefix = namespacePrefix(table, this.ns.number);
    const gte = joinKey(
      prefix,
      Uint8Array.from(erasure.from, (character) => character.charCodeAt(0)),
    );
    const found: Row[] = [];
    let bytes = 0;
    for (const row of this.state.rows.scan({ ...prefixRange(prefix), gte, limit: step.limit + 1 })) {
      found.push(row);
      if (bytes >= step.limitBytes) break;
      bytes += row[1].length;
    }
    for (const [at, row] of found.entries()) {
      erasure.from = placeOf(row);
      if (at >= step.limit || this.spentBytes >= step.limitBytes) return;
      this.spend(row[1].length);
      yield [row, found[at + 1]];
    }
    erasure.phase = PHASES[PHASES.indexOf(erasure.phase) + 1] ?? 'files';
    if (erasure.phase === 'streams' && erasure.streams === undefined) erasure.phase = 'records';
    erasure.from = '';
    erasure.passed = erasure.matched = undefined;
  }

  /** Deletes the matching live objects in the usual way, so that indexes and watchers follow. */
  private deleteObjects(): readonly ChangeBatch[] {
    const { state, ns, erasure } = this;
    const seq = (state.counters.commitSeq + 1) as CommitSeq;
    const commit = { tsMs: this.step.tsMs, prevCommitSeq: ns.commitSeq, provenance: erasure.provenance };
    const events: ChangeEvent[] = [];
    for (const [[key, value]] of this.scan(Table.heads)) {
      const [id, head] = [key.subarray(PREFIX_BYTES), new HeadRow(value)];
      const live = { id, labels: head.labels, createdSeq: head.createdSeq };
      const json = (): Uint8Array => readVersion(state.rows, ns.number, head).json;
      const mayMatch =
        this.selectors.some(({ objects }) => selects(objects, id, head.labels)) ||
        this.belongsToErasedRun(id, head.labels, head.createdSeq) ||
        this.descendants?.includes(live, json) ||
        this.firings?.includes(live, json);
      if (!mayMatch) continue;
      this.spend(head.jsonBytes);
      if (!this.matches(readVersion(state.rows, ns.number, head))) continue;
      events.push(
        state.deleteObject({ ns, seq, operation: events.length, ...commit }, key, id, head, 'delete'),
      );
      // With a short retention, compaction can remove the versions before the next phase finds them.
      this.forgetId(id, seq);
      this.removeStreamOf(live);
      this.descendants?.follow(live, { wasLive: true });
    }
    if (events.length === 0) return [];
    erasure.deletedMs = commit.tsMs;
    state.commit(ns, seq, commit.tsMs, events.length);
    return [{ ns: ns.name, commitSeq: seq, events, ...commit }];
  }

  private eraseVersions(): void {
    const { erasure } = this;
    /** The versions of the current object that this step has passed. */
    let older: Version[] = [];
    let passedEarlier = erasure.passed;
    for (const [row, next] of this.scan(Table.versions)) {
      const place = placeOf(row);
      const version = this.versionOf(row);
      // A deletion is erased together with the version that it ended.
      if (!version) continue;
      if (!isSameObject(place, erasure.passed)) {
        older = [];
        passedEarlier = undefined;
        erasure.passed = place;
      }
      older.push(version);
      if (place > (erasure.matched ?? '')) {
        if (!this.matches(version.change)) continue;
        this.followIfGone(version.change);
      }
      erasure.passed = undefined;
      if (passedEarlier !== undefined) {
        erasure.from = passedEarlier;
        erasure.matched = place;
        return;
      }
      this.eraseOldest(
        older,
        next && isSameObject(place, placeOf(next))
          ? this.versionOf(next)
          : this.liveVersion(version.change.id),
      );
    }
  }

  /** A run keeps its children if only its earlier versions match. */
  private followIfGone(change: ChangeRow): void {
    if (!this.descendants || !RUNS.matchesId(change.id)) return;
    if (this.headOf(change.id)?.createdSeq !== change.createdSeq) this.descendants.follow(change);
  }

  /** Erases the oldest versions of an object. `following` is the version behind them. */
  private eraseOldest(oldest: readonly Version[], following: Version | undefined): void {
    const { state, ns, erasure } = this;
    const isDeleted = following?.change.isPut === false;
    const erased = isDeleted ? [...oldest, following] : oldest;
    for (const [at, { key, seq, change }] of erased.entries()) {
      // The phase `records` erases it there.
      keepForRecord(state.rows, ns.number, readPosition(key));
      state.rows.delete(key);
      state.rows.delete(versionKey(ns.number, change.id, seq));
      ns.changes -= 1;
      this.reduceCommit(seq, { changes: 1, bytes: 0 });
      erasure.since = Math.min(erasure.since, seq);
      this.forgetId(change.id, seq);
      if (change.isPut) {
        erasure.versions += 1;
        this.removeStreamOf(change);
        this.reduceCommit((erased[at + 1] ?? following)?.seq ?? 0, { changes: 0, bytes: change.jsonBytes });
      } else {
        erasure.objects += 1;
        this.marks.raise(`${seq}`, seq);
      }
    }
    if (following && !isDeleted) state.rows.put(following.key, withoutEnded(following.change));
    ns.erasedThrough = Math.max(ns.erasedThrough ?? 0, (following ?? oldest.at(-1))?.seq ?? 0) as CommitSeq;
  }

  private removeStreamOf(owner: Pick<ChangeRow, 'id' | 'labels'>): void {
    const { state, ns, erasure, step } = this;
    if (erasure.streams === undefined || this.headOf(owner.id)) return;
    const events = ownedStream(state.rows, owner);
    if (this.descendants && events !== undefined && hasLiveSuccessor(state.rows, ns.number, events)) return;
    if (removeOwnedStream(state, ns.number, owner, step.tsMs)) erasure.streams += 1;
    if (!events?.startsWith(RUN_IDS.events) || !hasRunRules(state.rows)) return;
    const { parent, children } = readLabels(owner.labels).tags;
    const isOfThread = this.selectors.every(
      ({ runs, filter }) => selects(runs, owner.id, owner.labels) || matchesWholeThreads(filter),
    );
    if (!isOfThread || parent !== undefined) this.eraseLater(resultsOf(events.slice(RUN_IDS.events.length)));
    if (children !== undefined && !this.descendants) this.eraseLater(`children of ${decodeUtf8(owner.id)}`);
  }

  private eraseLater(mark: string): void {
    // Marks stay until the next round. A later erasure must spare a new run with the same id.
    const through = readRules(this.state.rows) >= Rules.budget ? this.erasure.id : ANY_POSITION;
    if (this.marks.get(mark) >= through) return;
    this.marks.raise(mark, through);
    this.marks.raise(this.repetition, 1);
  }

  /** The name of the mark that requests another pass. */
  private get repetition(): string {
    return `repeat ${this.erasure.id}`;
  }

  /** The results and children of a run are erased with it. Their ids can sort before its id, so they need another pass. */
  private repeatForResults(): void {
    this.firings?.endPass();
    if (this.marks.get(this.repetition) === 0) return;
    this.marks.delete(this.repetition);
    this.erasure.phase = 'objects';
  }

  private belongsToErasedRun(id: Uint8Array, labels: Uint8Array, createdSeq: number): boolean {
    if (this.selectors.some(({ runs }) => selects(runs, id, labels))) return true;
    const covers = (through: number): boolean => through === ANY_POSITION || through >= createdSeq;
    const parent = RUNS.matchesId(id) ? readLabels(labels).tags['parent'] : undefined;
    if (parent !== undefined) return covers(this.marks.get(`children of ${RUN_IDS.run}${parent}`));
    return RESULTS.matchesId(id) && covers(this.marks.get(resultsOf(decodeUtf8(id).split('/')[2] ?? '')));
  }

  /** The data of a deleted stream stays until expire commands remove it, and a snapshot runs none. */
  private eraseRemovedStreams(): void {
    for (const [[key]] of this.scan(Table.removedStreams)) {
      if (!eraseStream(this.state, this.ns.number, key.subarray(PREFIX_BYTES))) return;
      this.spend(this.step.limitBytes);
    }
  }

  private reduceCommit(seq: number, by: { readonly changes: number; readonly bytes: number }): void {
    const { state, ns } = this;
    const key = commitKey(seq, ns.number);
    const row = state.rows.get(key);
    if (!row) return;
    const before = decodeCommit(row);
    const changes = before.changes - by.changes;
    const bytes = changes === 0 ? 0 : Math.max(0, before.bytes - by.bytes);
    if (ns.historyBytes !== undefined) ns.historyBytes -= before.bytes - bytes;
    if (changes === 0) state.rows.delete(key);
    else state.rows.put(key, encodeCommit({ tsMs: before.tsMs, changes, bytes }));
  }

  /** A claim's lease has the id of its object as its key. */
  private forgetId(id: Uint8Array, through: number): void {
    this.marks.raise(JSON.stringify(decodeUtf8(id)), through);
    const head = this.headOf(id);
    if (!head) dropLease(this.state, this.ns.number, id);
    // A run can outlast its erased versions, whose errors and names its timeline has.
    else if (head.createdSeq <= through && RUNS.matchesId(id))
      removeTimeline(this.state.rows, this.ns.number, decodeUtf8(id, RUN_IDS.run.length));
  }

  /** Any key may name an erased object, also that of a record which doesn't show the object of its request. */
  private checkRecord([row, value]: Row): void {
    const key = row.subarray(PREFIX_BYTES);
    const record = decodeRecord(value);
    this.spend(referredBytes(record));
    const outcome = outcomeOfRecord(this.state.rows, this.ns.number, record);
    const { digestsKeys } = this.erasure;
    const erase = (replacement?: CommandOutcome): void =>
      eraseRecord(this.state, this.ns, [key, value], replacement);
    const kept = this.withoutErased(outcome);
    if (kept !== outcome) return erase(outcome.kind === 'rejected' ? digestsKeys && kept : kept);
    if (digestsKeys ? !isDigest(key) : outcome.kind === 'done' && this.marks.get(`${outcome.commitSeq}`) > 0)
      erase(outcome);
  }

  /** Returns the same outcome if it refers to no erased data. The calls of a shared request are erased one by one. */
  private withoutErased(outcome: CommandOutcome): CommandOutcome {
    const gone = (first: 'applied' | 'refused'): CommandOutcome => {
      const detail = `the request with this idempotency key was ${first}, and its result has been erased since`;
      return { kind: 'rejected', code: 'gone', detail, ...(this.erasure.digestsKeys && { erased: true }) };
    };
    // Rejections name objects in quotes.
    if (outcome.kind === 'rejected')
      return outcome.detail.match(QUOTED)?.some((name) => this.isErasedId(name)) ? gone('refused') : outcome;
    if (outcome.results.some((result) => this.isErased(result, outcome.commitSeq))) {
      this.erasure.since = Math.min(this.erasure.since, outcome.commitSeq);
      return gone('applied');
    }
    const results = outcome.results.map((result): OperationResult => {
      if (result.kind !== 'call' || result.outcome.kind === 'skipped') return result;
      // Each call costs a digest and a read, which the few bytes of its result don't reflect.
      this.spend(CALL_BYTES);
      const kept = this.withoutErased(result.outcome);
      return kept === result.outcome ? result : { kind: 'call', outcome: kept };
    });
    return results.every((result, at) => result === outcome.results[at]) ? outcome : { ...outcome, results };
  }

  /** `name` is an id as JSON. A filter on ids alone also covers those that were never written. */
  private isErasedId(name: string): boolean {
    if (this.marks.get(name) > 0) return true;
    if (!this.erasure.digestsKeys) return false;
    try {
      const id = encodeUtf8(JSON.parse(name) as string);
      return this.selectors.some((selector) => comparesOnlyIds(selector) && selector.objects.matchesId(id));
    } catch {
      // The quotes belong to other text.
      return false;
    }
  }

  private isErased(result: OperationResult, seq: CommitSeq): boolean {
    if (result.kind === 'lease') {
      const { key } = result.lease;
      return this.marks.get(JSON.stringify(key)) > 0 && !this.headOf(encodeUtf8(key));
    }
    if (result.kind === 'stored') return this.isErasedPut(result.id, seq);
    if (result.kind !== 'object') return false;
    const { json } = result;
    const field = (...path: string[]): unknown => {
      const span = findValue(json, 0, path);
      return span && JSON.parse(decodeUtf8(json, span.start, span.end));
    };
    const id = field('id') as string;
    if (seq <= this.marks.get(JSON.stringify(id))) return true;
    // A record can outlive the retention of its version.
    if (seq > Math.min(this.ns.compactedThrough, this.erasure.id)) return false;
    const stored = {
      id: encodeUtf8(id),
      type: field('type'),
      tags: field('tags') as Tags,
    };
    if (this.descendants?.includesObject(id, stored.tags, seq)) return true;
    return this.selectors.some(({ filter, objects, runs }) => {
      const { type, tags = {}, runsOf } = filter;
      if (runs?.matchesId(stored.id) && stored.tags['thread'] === runsOf) return true;
      return (
        objects.matchesId(stored.id) &&
        (type === undefined || type === stored.type) &&
        Object.entries(tags).every(([name, wanted]) => stored.tags[name] === wanted) &&
        this.matchesBody(filter, json, findValue(json, 0, ['body'])?.start ?? 0)
      );
    });
  }

  /** The record of a put lacks its content. If the history lacks it too, the filter on ids alone decides. */
  private isErasedPut(id: string, seq: CommitSeq): boolean {
    if (seq <= this.marks.get(JSON.stringify(id))) return true;
    if (seq > Math.min(this.ns.compactedThrough, this.erasure.id)) return false;
    const idBytes = encodeUtf8(id);
    const isSelected =
      this.selectors.some(({ objects }) => objects.matchesId(idBytes)) ||
      this.descendants?.includesObject(id, {}, seq) === true;
    return isSelected && this.headOf(idBytes)?.commitSeq !== seq;
  }

  /** Objects that were created after the request match only in the thread of a descendant. */
  private matches(change: ChangeRow): boolean {
    if (!change.isPut) return false;
    const json = (): Uint8Array => change.json;
    if (this.descendants?.includes(change, json) || this.firings?.includes(change, json)) return true;
    if (change.createdSeq > this.erasure.id) return false;
    const { id, labels } = change;
    if (this.belongsToErasedRun(id, labels, change.createdSeq)) return true;
    return this.selectors.some(
      ({ filter, objects }) =>
        selects(objects, id, labels) && this.matchesBody(filter, change.json, change.body.start),
    );
  }

  private matchesBody({ where = [] }: ErasureFilter, json: Uint8Array, start: number): boolean {
    this.spend(costOf(where) * json.length);
    return meets(json, start, where);
  }

  private headOf(id: Uint8Array): HeadRow | undefined {
    const row = this.state.rows.get(headKey(this.ns.number, id, 0, id.length));
    return row && new HeadRow(row);
  }

  private liveVersion(id: Uint8Array): Version | undefined {
    const head = this.headOf(id);
    return head && this.versionAt(head.commitSeq, head.operation);
  }

  private versionOf([key, value]: Row): Version | undefined {
    const seq = new ByteReader(key, key.length - SEQUENCE_BYTES).u64() as CommitSeq;
    return this.versionAt(seq, decodeVersionEntry(value).operation);
  }

  private versionAt(seq: CommitSeq, operation: number): Version | undefined {
    const key = changeKey(this.ns.number, seq, operation);
    const row = this.state.rows.get(key);
    this.spend(row?.length ?? 0);
    return row && { key, seq, change: new ChangeRow(row) };
  }

  private spend(bytes: number): void {
    this.spentBytes += bytes;
    this.state.workBytes += bytes;
  }
}

function placeOf([key]: Row): string {
  return keyString(key.subarray(PREFIX_BYTES));
}

function isSameObject(place: string, other: string | undefined): boolean {
  return place.slice(0, -SEQUENCE_BYTES) === other?.slice(0, -SEQUENCE_BYTES);
}
