import { decodeUtf8 } from '#codec';
import type { VectorSettings } from '#contracts';
import type { StoredObject } from '../bodies';
import type { Hit, Reading, SearchQuery } from '../query';
import { Draft } from '../segments/draft';
import { mayPass } from '../segments/filters';
import type { Segment } from '../segments/segment';
import { type Candidate, Selection } from '../segments/selection';
import { TextContent, type TextFields } from '../text/text-content';
import { parseQuery } from '../text/text-query';
import { textCandidates } from '../text/text-ranking';
import { VectorSpace } from '../vectors/space';
import { vectorCandidates } from '../vectors/vector-ranking';
import { bestScoring, firstMatching, type Ranked } from './best-objects';
import { FoundObjects } from './found-objects';
import { type Explained, fuse, FUSION_DEPTH } from './fusion';
import { hitsOf } from './hits';

/** A search with the fields that it compares. */
export interface SearchPlan {
  readonly query: SearchQuery;
  readonly text: TextFields;
  /** Only set if the query has a vector. */
  readonly vector: VectorSettings | undefined;
  readonly nowMs: number;
}

/** The segments of the indexes that a search needs, and the memory that the byte codes of its vectors may take. */
export interface Indexed {
  readonly text: readonly Segment[];
  readonly vector: readonly Segment[];
  readonly cacheBytes: number;
}

/** Memory for the words of a search without an index: about 30,000 distinct ones. */
const DRAFT_BYTES = 8 * 1_048_576;

/** One search, on the objects of one commit position. */
export class SearchRun {
  private readonly objects: FoundObjects;
  /** The length of the rankings by text and by vector. */
  private readonly depth: number;
  private readonly target: { readonly space: VectorSpace; readonly vector: Float32Array } | undefined;

  constructor(
    private readonly plan: SearchPlan,
    position: number,
  ) {
    const { query, vector, nowMs } = plan;
    this.depth = query.text !== undefined && vector ? Math.max(query.limit, FUSION_DEPTH) : query.limit;
    const space = vector && new VectorSpace(vector);
    this.target = space && query.vector && { space, vector: space.normalize(query.vector.slice()) };
    this.objects = new FoundObjects({ position, nowMs, where: query.filter?.where ?? [], space });
  }

  /** Searches these objects without an index. Returns `undefined` if they are too large for that. */
  *among(ids: readonly string[]): Reading<readonly Hit[] | undefined> {
    const { objects, plan } = this;
    const draft = plan.query.text === undefined ? undefined : new Draft(new TextContent(plan.text));
    const isTooLarge = (): boolean => objects.isFull || (draft?.bytes ?? 0) > DRAFT_BYTES;
    yield* objects.each(
      ids,
      ({ json }) => isTooLarge() || draft?.add(JSON.parse(decodeUtf8(json)) as StoredObject),
      isTooLarge,
    );
    if (isTooLarge()) return undefined;
    const byText = draft && this.byText(new Selection([draft.finish()], {}, plan.nowMs), false);
    return yield* this.rank(byText, ids.map((id) => ({ id, score: Infinity })).values());
  }

  /** The segments must not change before the first pause. */
  inIndexes({ text, vector, cacheBytes }: Indexed): Reading<readonly Hit[]> {
    const { target } = this;
    const { query, nowMs } = this.plan;
    const select = (segments: readonly Segment[]): Selection =>
      new Selection(segments, query.filter ?? {}, nowMs);
    return this.rank(
      query.text === undefined ? undefined : this.byText(select(text)),
      target &&
        vectorCandidates(select(vector.filter((one) => mayPass(one, query.filter ?? {}))), {
          ...target,
          exact: query.exact,
          cacheBytes,
        }),
    );
  }

  /** With `isFiltered`, the selection has applied the `where` as far as it can. */
  private byText(selection: Selection, isFiltered = true): Reading<readonly Ranked[]> {
    const { query, text } = this.plan;
    const candidates = textCandidates(selection, text.paths.length, parseQuery(query.text ?? ''));
    return firstMatching(
      candidates,
      this.depth,
      isFiltered && selection.isDecided ? undefined : this.objects,
    );
  }

  private *rank(
    texts: Reading<readonly Ranked[]> | undefined,
    vectors: Iterator<Candidate> | undefined,
  ): Reading<readonly Hit[]> {
    const { objects, target, depth } = this;
    const { query, text, vector: field } = this.plan;
    const byText = texts ? yield* texts : [];
    let ranked = explained(byText, 'text');
    if (target && vectors) {
      const { space } = target;
      const byVector = yield* bestScoring(
        vectors,
        depth,
        objects,
        ({ vector }) => vector && space.similarity(target.vector, vector),
      );
      ranked = texts
        ? yield* fuse({ byText, byVector, depth, space, objects })
        : explained(byVector, 'vector');
    }
    const shown = { paths: text.paths, hidden: field?.path ?? text.hidden };
    return yield* hitsOf(ranked.slice(0, query.limit), query, shown, objects);
  }
}

function explained(ranked: readonly Ranked[], kind: 'text' | 'vector'): readonly Explained[] {
  return ranked.map(({ id, score }) => ({
    id,
    score,
    explanation: { [kind]: { score, contribution: score } },
  }));
}
