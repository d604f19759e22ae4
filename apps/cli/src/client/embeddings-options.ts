import type { Command } from 'commander';
import type { EmbeddingsService } from '#mcp';
import { type Terminal, UsageError } from '../terminal';

/** Options of the commands that search by meaning. */
export interface EmbeddingsOptions {
  readonly embeddingsUrl?: string;
  readonly embeddingsModel?: string;
}

export function withEmbeddingsOptions(command: Command): Command {
  return command
    .option(
      '--embeddings-url <url>',
      'base URL of an OpenAI-compatible service, to search by meaning (default: AGENTSTATE_EMBEDDINGS_URL); ' +
        'its key, if any, is read from AGENTSTATE_EMBEDDINGS_API_KEY',
    )
    .option('--embeddings-model <name>', 'model of that service (default: AGENTSTATE_EMBEDDINGS_MODEL)');
}

/** Returns `undefined` if the user has named no service. */
export function embeddingsServiceOf(
  options: EmbeddingsOptions,
  { environment }: Terminal,
): EmbeddingsService | undefined {
  const base = options.embeddingsUrl ?? environment['AGENTSTATE_EMBEDDINGS_URL'];
  const model = options.embeddingsModel ?? environment['AGENTSTATE_EMBEDDINGS_MODEL'];
  if (!base && !options.embeddingsModel) return undefined;
  if (!base || !model) throw new UsageError('give both --embeddings-url and --embeddings-model');
  const url = URL.canParse(base) ? new URL(base) : undefined;
  if (!url || !/^https?:$/.test(url.protocol))
    throw new UsageError('--embeddings-url must be a URL, such as http://127.0.0.1:11434/v1');
  if (url.username || url.password)
    throw new UsageError('--embeddings-url must not contain credentials; set AGENTSTATE_EMBEDDINGS_API_KEY');
  url.pathname = url.pathname.replace(/(\/embeddings)?\/*$/, '/embeddings');
  return { url, model, apiKey: environment['AGENTSTATE_EMBEDDINGS_API_KEY']?.trim() };
}
