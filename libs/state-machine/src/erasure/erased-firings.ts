// Extends an erasure to the runs that the erased versions have fired: they name the object, and usually contain its data.
import { encodeUtf8 } from '#codec';
import { WAKE_TAGS } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { type HeadRow, readLabels } from '../rows/head-row';
import { isIdOfRun } from '../rows/run-index';
import { StoredRun } from '../runs/stored-run';
import { NO_VALUE } from '../store/format';
import { headKeyOf, prefixRange, tagKey } from '../store/keys';
import type { Descendants } from './descendants';
import type { Marks } from '../batch/erasure-marks';
import { comparesOnlyIds, type Selector } from './selector';

interface Step {
  readonly state: BatchState;
  readonly ns: number;
  readonly erasureId: number;
  readonly marks: Marks;
  readonly selectors: readonly Selector[];
  readonly descendants: Descendants;
  readonly spend: (bytes: number) => void;
  /** Requests another pass over the objects and versions. */
  readonly repeat: () => void;
}

/** An object can sort behind its firings, so a namespace with any firing needs a second pass. */
export class ErasedFirings {
  constructor(private readonly step: Step) {}

  /** Whether a version is that of such a run. If its object is gone, the thread of that object is erased, too. */
  includes(version: Pick<HeadRow, 'labels'> & { readonly id: Uint8Array }, json: () => Uint8Array): boolean {
    if (!isIdOfRun(version.id) || !Object.hasOwn(readLabels(version.labels).tags, WAKE_TAGS.fromChange))
      return false;
    this.requestSecondPass();
    const { state, ns, descendants, spend } = this.step;
    const bytes = json();
    spend(bytes.length);
    const run = StoredRun.parse(bytes);
    const { object_id: objectId, commit_seq: seq } = run?.firing ?? {};
    if (!run || typeof objectId !== 'string' || typeof seq !== 'number' || !this.isErased(objectId, seq))
      return false;
    const hasOwnThread = run.thread === run.name('firing');
    if (hasOwnThread && !state.rows.get(headKeyOf(ns, objectId))) descendants.addThread(run.thread);
    return true;
  }

  /** A trigger may have fired behind the scan. It fires for no version that has been marked. */
  endPass(): void {
    const { state, ns } = this.step;
    const prefix = tagKey(ns, encodeUtf8(WAKE_TAGS.fromChange), encodeUtf8('true'), NO_VALUE);
    if ([...state.rows.scan({ limit: 1, ...prefixRange(prefix) })].length > 0) this.requestSecondPass();
  }

  /** A filter on ids alone also covers an object that has left the history. */
  private isErased(objectId: string, seq: number): boolean {
    const { marks, selectors, erasureId, state, ns } = this.step;
    if (marks.get(JSON.stringify(objectId)) >= seq) return true;
    const id = encodeUtf8(objectId);
    const isNamed = selectors.some((selector) => comparesOnlyIds(selector) && selector.objects.matchesId(id));
    return isNamed && seq <= erasureId && !state.rows.get(headKeyOf(ns, objectId));
  }

  private requestSecondPass(): void {
    const { marks, erasureId, repeat } = this.step;
    const name = `${erasureId} firings`;
    if (marks.get(name) > 0) return;
    marks.raise(name, 1);
    repeat();
  }
}
