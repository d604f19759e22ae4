import { randomUUID } from 'node:crypto';
import { ApiError, type Client, stringifyJson } from '#client';
import { IMPORT_MEDIA_TYPE, JsonNumber, LIMITS, readJson } from '#contracts';
import { CommitOrder, type PlacedObject } from './commit-order';
import type { Progress } from './progress';

export type Fields = Readonly<Record<string, unknown>>;
type Commit = readonly PlacedObject[];

/** More than the commits of one merge. */
const MERGE_ORDERS = 16_384;
/** With three bytes for each character, several records still fit into a request of the default size. */
export const REQUEST_CHARACTERS = 262_144;

/** Whether a request failed because of one of its records, or because of their number. */
export const isRefusal = (error: unknown): boolean =>
  error instanceof ApiError && [400, 409, 413, 507].includes(error.status);

/**
 * Stores exported objects in the order of their commits, with one commit for each, and with their times. Adapters compare
 * the positions and times of objects, for example to find the last question of a thread.
 */
export class ExportedCommits {
  private readonly order = new CommitOrder();
  private readonly ids = new Set<string>();

  constructor(
    private readonly client: Client,
    private readonly ns: string,
    private readonly progress: Progress,
  ) {}

  /** `object` has the fields to store, and `exported` all fields of its record. */
  async add(object: Fields & { readonly id: string }, exported: Fields, line: number): Promise<void> {
    // In a file with several exports, the later object replaces the earlier one.
    if (this.ids.has(object.id)) await this.flush();
    this.ids.add(object.id);
    const position = numberOf(exported['commit_seq']) + numberOf(exported['merge_order']) / MERGE_ORDERS;
    if (object['type'] === 'langgraph.writes') return this.addWrites(object, exported, { position, line });
    this.order.add({ json: stringifyJson(object), position, ts: exported['ts'], line, isLast: true });
  }

  /**
   * LangGraph orders the writes of a task by their first and last put. A renewal saves the position of the last one in
   * `rank`, which means nothing in another namespace. Repeating both puts gives the same order without it.
   */
  private addWrites(
    object: Fields,
    exported: Fields,
    { position, line }: Pick<PlacedObject, 'position' | 'line'>,
  ): void {
    const { rank, ...body } = (object['body'] ?? {}) as Fields;
    const [first, last] = [numberOf(exported['created_seq']), numberOf(rank) || position];
    const json = stringifyJson(rank === undefined ? object : { ...object, body });
    const { ts, created_at: createdAt } = exported;
    if (first < Math.floor(last))
      this.order.add({ json, position: first, ts: createdAt, line, isLast: false });
    this.order.add({ json, position: last, ts: last === position ? ts : createdAt, line, isLast: true });
  }

  async flush(): Promise<void> {
    this.ids.clear();
    let commits: Commit[] = [];
    let [objects, characters] = [0, 0];
    for (const commit of commitsOf(this.order.take())) {
      const size = commit.reduce((sum, { json }) => sum + json.length, 0);
      const isFull =
        objects + commit.length > LIMITS.importedObjects || characters + size > REQUEST_CHARACTERS;
      if (isFull || commits.length === LIMITS.sharedCalls) {
        await this.store(commits);
        [commits, objects, characters] = [[], 0, 0];
      }
      commits.push(commit);
      [objects, characters] = [objects + commit.length, characters + size];
    }
    await this.store(commits);
  }

  /** Divides a refused request, until it fits or the error belongs to one line. */
  private async store(commits: readonly Commit[]): Promise<void> {
    const objects = commits.flat();
    if (objects[0] === undefined) return;
    this.progress.line = objects[0].line;
    try {
      await this.client.request('POST', `/v1/${encodeURIComponent(this.ns)}/import`, {
        body: { commits: commits.map(requestOf) },
        headers: { 'content-type': IMPORT_MEDIA_TYPE, 'idempotency-key': randomUUID() },
      });
    } catch (error) {
      if (!isRefusal(error) || objects.length === 1) throw error;
      const parts =
        commits.length > 1 ? commits : objects.map((one, at) => [at === 0 ? one : continuing(one)]);
      for (const part of parts) await this.store([part]);
      return;
    }
    this.progress.objects += objects.filter(({ isLast }) => isLast).length;
    this.progress.show();
  }
}

/** Groups objects by their positions. A commit that no request can hold is divided. */
function* commitsOf(objects: Iterable<PlacedObject>): Generator<Commit> {
  let commit: PlacedObject[] = [];
  let characters = 0;
  for (const object of objects) {
    const isSame = commit[0]?.position === object.position;
    characters += object.json.length;
    if (
      isSame &&
      commit.length < LIMITS.importedObjects &&
      characters <= LIMITS.bodyBytes + LIMITS.importExtraBytes
    ) {
      commit.push(object);
      continue;
    }
    if (commit.length > 0) yield commit;
    [commit, characters] = [[isSame ? continuing(object) : object], object.json.length];
  }
  if (commit.length > 0) yield commit;
}

/** A commit without a time gets that of the previous one. */
const continuing = (object: PlacedObject): PlacedObject => ({ ...object, ts: undefined });

function requestOf(commit: Commit): object {
  return { ts: commit[0]?.ts, objects: commit.map(({ json }) => readJson(json, { exact: true })) };
}

function numberOf(value: unknown): number {
  return Number(value instanceof JsonNumber ? value.text : value) || 0;
}
