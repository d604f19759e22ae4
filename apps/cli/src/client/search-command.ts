import { Command } from 'commander';
import { type SearchHit, type SearchQuery, stringifyJson } from '#client';
import type { EmbeddingsService } from '#mcp';
import { type Terminal, UsageError } from '../terminal';
import { type ConnectionOptions, forPeople, withClient, withConnectionOptions } from './connection';
import { type EmbeddingsOptions, embeddingsServiceOf, withEmbeddingsOptions } from './embeddings-options';
import { filtering, filterOf, type FilterOptions } from './list-commands';
import { shortened } from '../cluster/table';
import { printJson, printTable } from './printing';
import { jsonOf, wholeNumber } from './values';

interface SearchOptions extends ConnectionOptions, EmbeddingsOptions, FilterOptions {
  readonly vector?: string;
  readonly limit: string;
  readonly fields?: string;
  readonly highlight?: true;
  readonly explain?: true;
}

type Search = (query: SearchQuery) => Promise<readonly SearchHit[]>;

const HELP = `
Prints the best matches first. Text search works in every namespace; "agentstate namespaces set" chooses its fields and
enables vectors. With an embeddings service, the text is also searched by its meaning.

Examples:
  $ agentstate search agent://memory 'peanut allergy'
  $ agentstate search agent://memory 'peanut allergy' --tag user=ada --limit 3 --highlight
  $ agentstate search agent://memory 'safe snacks' --embeddings-url http://127.0.0.1:11434/v1 --embeddings-model nomic-embed-text
  $ agentstate search agent://memory 'peanut' --vector '[0.1,0.7,0.2]' --explain
`;

export function searchCommand(terminal: Terminal): Command {
  const command = new Command('search')
    .description('find objects by text, by vector, or by both')
    .argument('<namespace>', 'namespace, for example agent://demo')
    .argument('[text]', 'words to find');
  return withEmbeddingsOptions(filtering(withConnectionOptions(command)))
    .option('--prefix <text>', 'only ids with this prefix')
    .option('--vector <json>', 'the embedding of the query, as a JSON array')
    .option('--limit <n>', 'maximum number of results', '10')
    .option('--fields <names>', 'top-level keys of the body to print, comma-separated')
    .option('--highlight', 'mark the matching words')
    .option('--explain', 'print JSON with the parts of each score')
    .addHelpText('after', HELP)
    .action(async (ns: string, text: string | undefined, options: SearchOptions) => {
      const query = queryOf(text, options);
      const service = embeddingsServiceOf(options, terminal);
      const hits = await withClient(options, terminal, (client) => {
        const search: Search = (one) => client.search(ns, one);
        return (service ? byMeaning(search, service, terminal) : search)(query);
      });
      if (options.explain || !forPeople(options, terminal))
        return hits.forEach((hit) => printJson(terminal, hit));
      if (hits.length === 0) return terminal.err('no objects found\n');
      const rows = hits.map(({ score, object, highlights }) => [
        score.toFixed(3),
        object.id,
        highlights?.[0] ?? shortened(stringifyJson(object.body)),
      ]);
      printTable(terminal, ['SCORE', 'ID', 'BODY'], rows);
    });
}

function byMeaning(search: Search, service: EmbeddingsService, terminal: Terminal): Search {
  return async (query) => {
    // Loaded on demand, because other searches do not need it.
    const { Embedder, searchByMeaning, withoutVector } = await import('#mcp');
    const warn = (message: string): void => terminal.err(`${message}\n`);
    const hits = await searchByMeaning(query, { embedder: new Embedder(service), search, warn });
    return query.fields ? hits : hits.map((hit) => ({ ...hit, object: withoutVector(hit.object, true) }));
  };
}

function queryOf(text: string | undefined, options: SearchOptions): SearchQuery {
  const vector = options.vector === undefined ? undefined : jsonOf(options.vector, '--vector');
  if (text === undefined && vector === undefined) throw new UsageError('give a text, --vector, or both');
  if (vector !== undefined && !Array.isArray(vector))
    throw new UsageError('--vector must be a JSON array of numbers');
  const { highlight, explain, fields } = options;
  const limit = wholeNumber(options.limit, '--limit');
  return { text, vector, filter: filterOf(options), limit, fields: fields?.split(','), highlight, explain };
}
