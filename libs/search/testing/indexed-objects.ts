import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type CommitSeq, type SearchSettings, stringifyExactJson } from '#contracts';
import type { Problem } from '../src/index-store';
import { Indexes, type Source } from '../src/indexes';
import type { Hit, SearchQuery } from '../src/query';
import { planOf } from '../src/query-settings';

export type TestQuery = Partial<Omit<SearchQuery, 'vector'>> & { readonly vector?: readonly number[] };

const ROOT = mkdtempSync(join(tmpdir(), 'search-'));
afterAll(() => rmSync(ROOT, { recursive: true }));

/** Objects with their indexes and real files. It feeds the indexes and serves their reads, as the main thread does. */
export class IndexedObjects {
  readonly folder = mkdtempSync(join(ROOT, 'node-'));
  readonly problems: Problem[] = [];
  readonly names: readonly string[];
  indexes: Indexes;
  /** The number of objects that the last search has read. */
  reads = 0;
  private readonly objects = new Map<string, string>();
  private position = 0;

  constructor(
    private readonly settings: SearchSettings = {},
    private readonly memoryBytes = 64 * 1_048_576,
    isDurable = true,
  ) {
    this.indexes = this.start();
    const vector = settings.vector && new Float32Array(settings.vector.dimensions).fill(1);
    const { specs } = planOf('ns', { text: '', vector, limit: 1 }, settings);
    for (const spec of specs) this.indexes.create(spec.kind, spec, isDurable);
    this.names = specs.map(({ kind }) => kind);
    this.change([]);
  }

  /** Applies one commit. An entry without a body is a deletion. */
  change(changes: Iterable<readonly [id: string, body?: unknown, fields?: object]>): this {
    const seq = ++this.position;
    let data = '';
    for (const [id, body, fields] of changes) {
      const json = stringifyExactJson({
        id,
        type: 'note',
        body: body ?? null,
        tags: {},
        commit_seq: seq,
        ...fields,
      });
      if (body === undefined) this.objects.delete(id);
      else this.objects.set(id, json);
      data += `{"key":${JSON.stringify(id)}${body === undefined ? '' : `,"value":${json}`},"headers":{}},`;
    }
    const page = { data: Buffer.from(data), next: `${String(seq).padStart(16, '0')}_0`, isAtEnd: true };
    for (const name of this.names) this.indexes.apply(name, page);
    return this;
  }

  save(): this {
    for (const name of this.names) this.indexes.save(name);
    return this;
  }

  /** Returns the names of the indexes that open again. */
  restart(): readonly string[] {
    this.indexes = this.start();
    return [...this.indexes.openSaved(readdirSync(this.folder)).keys()].sort();
  }

  /** With `isNarrow`, compares all objects without an index. */
  find({ vector, ...rest }: TestQuery, isNarrow = false): readonly Hit[] {
    const query = { limit: 10, vector: vector && new Float32Array(vector), ...rest };
    const { plan, specs } = planOf('ns', query, this.settings);
    const source: Source = isNarrow
      ? { ids: [...this.objects.keys()], position: this.position as CommitSeq }
      : { indexes: specs.map(({ kind }) => kind) };
    this.reads = 0;
    try {
      let step = this.indexes.search(1, { ...plan, nowMs: 1_000 }, source);
      while ('wanted' in step) {
        const found = step.wanted.ids.slice(0, 100).map((id) => this.objects.get(id));
        this.reads += found.length;
        step = this.indexes.resume(
          1,
          found.map((json) => (json === undefined ? json : Buffer.from(json))),
        );
      }
      return step.hits ?? [];
    } finally {
      this.indexes.end(1);
    }
  }

  private start(): Indexes {
    const { folder, memoryBytes, problems } = this;
    return new Indexes({ folder, memoryBytes, keptBytes: () => 0 }, (problem) => problems.push(problem));
  }
}
