import type { CommitSeq, ReadOutcome, ReadRequest } from '#contracts';
import type { Engine, ReadOptions } from '#replication';
import { indexLost } from './errors';
import type { ReadObjects, WantedObjects } from './query';
import type { SearchFilter } from './segments/filters';

const IDS_PER_READ = 256;
const NULL_BYTES = 'null'.length;

/** Reads the objects of one search from the state, which must have reached `minSeq`. */
export class ObjectReader {
  private idsPerRead = IDS_PER_READ;

  constructor(
    private readonly engine: Pick<Engine, 'read'>,
    private readonly ns: string,
    private readonly options: ReadOptions,
    private minSeq: CommitSeq,
  ) {}

  /** Returns the objects that pass the prefix, type and tags of a filter, unless there are more than `most`. */
  async few(
    { prefix, type, tags }: SearchFilter,
    most: number,
  ): Promise<{ readonly ids: readonly string[]; readonly position: CommitSeq } | undefined> {
    if (most === 0 || (!prefix && type === undefined && Object.keys(tags ?? {}).length === 0))
      return undefined;
    const { ns } = this;
    const limit = most + 1;
    const query = { kind: 'query', ns, prefix, type, tags, order: 'id', limit } as const;
    const outcome = await this.read({
      kind: 'matches',
      ns,
      query,
      limit,
      limitBytes: Number.MAX_SAFE_INTEGER,
    });
    if (outcome.kind !== 'matches' || outcome.matches.length > most) return undefined;
    return { ids: outcome.matches.map(({ id }) => id), position: this.minSeq };
  }

  /** Rejects with `not_ready` if the history no longer reaches back to the position. */
  async objects({ ids, isPast }: WantedObjects, position: CommitSeq): Promise<ReadObjects> {
    const { ns } = this;
    if (position > this.minSeq) this.minSeq = position;
    if (isPast) {
      const outcome = await this.read({ kind: 'get', ns, id: ids[0]!, at: { seq: position } });
      if (outcome.kind === 'rejected') throw indexLost();
      return [outcome.kind === 'object' ? outcome.json : undefined];
    }
    for (;;) {
      const part = ids.slice(0, this.idsPerRead);
      const outcome = await this.read({ kind: 'objects', ns, ids: part });
      if (outcome.kind === 'page')
        return outcome.objects.map((json) => (json.length > NULL_BYTES ? json : undefined));
      if (part.length === 1) throw new Error(`expected a page from the engine, got ${outcome.kind}`);
      // The objects exceed a page.
      this.idsPerRead = Math.ceil(part.length / 3);
    }
  }

  private async read(request: ReadRequest): Promise<ReadOutcome> {
    const consistency = { kind: 'stale', minSeq: this.minSeq } as const;
    const { outcome, commitSeq } = await this.engine.read(request, { ...this.options, consistency });
    if (request.kind === 'matches') this.minSeq = commitSeq;
    return outcome;
  }
}
