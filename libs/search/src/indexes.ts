import { parseExactJson, type SearchSettings } from '#contracts';
import { type FeedMessage, type Hit, SearchIndex, type SearchQuery } from './search-index';

/** Messages of a namespace's feed, each followed by a comma. */
interface FeedPage {
  readonly data: Uint8Array;
  readonly isAtEnd: boolean;
}

export interface IndexStatus {
  /** Whether the index has all objects of one commit position. */
  readonly isComplete: boolean;
  readonly objects: number;
  /** Estimated memory. */
  readonly bytes: number;
}

/** The indexes of a node by their numbers. The search thread owns them; arguments and results are plain data. */
export class Indexes {
  private readonly indexes = new Map<number, SearchIndex>();

  constructor(private readonly memoryBytes: number) {}

  /** Applies the next page of the feed. The first page creates the index; one that exceeds the memory drops it. */
  apply(number: number, settings: SearchSettings, { data, isAtEnd }: FeedPage): IndexStatus {
    let index = this.indexes.get(number) ?? new SearchIndex(settings);
    const messages = parseExactJson(`[${new TextDecoder().decode(data).slice(0, -1)}]`) as FeedMessage[];
    for (const message of messages) {
      if (message.headers.control === 'reset') index = new SearchIndex(settings);
      else index.apply(message);
      if (index.bytes <= this.memoryBytes) continue;
      this.drop(number);
      return { isComplete: false, objects: 0, bytes: index.bytes };
    }
    // A feed first skips the objects that are changing, and delivers them with its later changes.
    index.isComplete ||= isAtEnd;
    this.indexes.set(number, index);
    return { isComplete: index.isComplete, objects: index.objects, bytes: index.bytes };
  }

  /** Returns `undefined` if the index was dropped or is incomplete. */
  search(number: number, query: SearchQuery, nowMs: number): readonly Hit[] | undefined {
    const index = this.indexes.get(number);
    return index?.isComplete === true ? index.search(query, nowMs) : undefined;
  }

  purge(number: number): void {
    this.indexes.get(number)?.purge();
  }

  drop(number: number): void {
    this.indexes.delete(number);
  }
}
