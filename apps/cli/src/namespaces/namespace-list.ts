import { ApiError, type Client, type NamespaceTotals } from '#client';
import { oneLine } from '../printable';
import { CommandFailure, type Terminal } from '../terminal';

/** The namespaces with objects, as far as their groups respond. */
export interface NamespaceList {
  readonly namespaces: readonly NamespaceTotals[];
  /** The node's explanation, if the list lacks the namespaces of a group. */
  readonly failure: string | undefined;
}

/** The fields of an error that has the reachable part of a page. */
interface PartialPage {
  readonly namespaces?: readonly NamespaceTotals[];
  readonly next_cursor?: string;
}

const PAGE_SIZE = 1_000;

export async function listNamespaces(client: Client, prefix?: string): Promise<NamespaceList> {
  const namespaces: NamespaceTotals[] = [];
  let failure: string | undefined;
  let cursor: string | undefined;
  do {
    try {
      const pages = client.namespaces({ pageSize: PAGE_SIZE, prefix, cursor }).pages();
      for await (const page of pages) {
        namespaces.push(...page.items);
        cursor = page.nextCursor;
      }
    } catch (error) {
      const partial = error instanceof ApiError ? (error.problem as PartialPage) : {};
      if (partial.namespaces === undefined) throw error;
      namespaces.push(...partial.namespaces);
      cursor = partial.next_cursor;
      failure = (error as ApiError).problem.detail;
    }
  } while (cursor !== undefined);
  return { namespaces, failure };
}

/** Names the unreachable namespaces, and fails if the list lacks some. To be called after the list is printed. */
export function reportUnreachable({ namespaces, failure }: NamespaceList, terminal: Terminal): void {
  const names = namespaces.filter(({ unreachable }) => unreachable).map(({ ns }) => ns);
  if (names.length > 0)
    terminal.err(
      `These namespaces are unreachable, and their sizes may be outdated: ${oneLine(names.join(', '))}. See agentstate cluster status.\n`,
    );
  if (failure !== undefined) throw new CommandFailure(oneLine(failure));
}
