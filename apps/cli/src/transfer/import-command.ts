import { Command } from 'commander';
import { InputError } from '#contracts';
import { type ConnectionOptions, withClient, withEndpointOptions } from '../client/connection';
import { inputName, readInputChunks } from '../input';
import { CommandFailure, type Terminal } from '../terminal';
import { Importer } from './importer';
import { Progress } from './progress';
import { readRecords } from './records';

const HELP = `
Reads the output of "agentstate export", or with --id-field any records as JSON Lines or a JSON array. Objects and streams
with the same ids are replaced, so an import can be repeated. It stops at the first bad record and names its line. Exported
objects keep the order and the grouping of their commits, their times, and their expiry. Triggers are stored as paused.

Examples:
  $ agentstate import agent://copy demo.jsonl
  $ agentstate import agent://customers customers.json --id-field email
`;

/** The client's default retries, because a busy cluster may slow an import down. */
const PATIENT = { retry: {} };

export function importCommand(terminal: Terminal): Command {
  return withEndpointOptions(new Command('import'))
    .description('store exported objects and streams, or plain records')
    .argument('<namespace>', 'namespace, for example agent://demo')
    .argument('[file]', 'file to read (default: standard input)')
    .option('--id-field <name>', 'store each record as a body, with this field as its id')
    .addHelpText('after', HELP)
    .action(
      async (
        ns: string,
        given: string | undefined,
        options: ConnectionOptions & { readonly idField?: string },
      ) => {
        const file = given ?? '-';
        const progress = new Progress(terminal);
        let importer: Importer | undefined;
        let isRefused = true;
        try {
          await withClient(
            options,
            terminal,
            async (client) => {
              importer = new Importer(client, ns, progress, {
                idField: options.idField,
                nowMs: () => terminal.nowMs(),
              });
              try {
                for await (const record of readRecords(readInputChunks(file))) {
                  await importer.add(record);
                  progress.show();
                }
                await importer.end();
              } catch (error) {
                if (error instanceof InputError) await importer.flush();
                isRefused = !(error instanceof InputError || error instanceof CommandFailure);
                throw error;
              }
            },
            PATIENT,
          );
        } catch (error) {
          const { message } = error as Error;
          if (importer === undefined || (!isRefused && error instanceof CommandFailure)) throw error;
          throw new CommandFailure(
            `${inputName(file)}, ${isRefused ? `line ${progress.line}: ` : ''}${message}\n` +
              `Stored ${progress.toString()} before this record. Correct the cause and repeat the import.`,
          );
        } finally {
          progress.clear();
        }
        const skipped = importer?.expired ? `; skipped ${importer.expired} that had expired` : '';
        terminal.out(`imported ${progress.toString()}${skipped}\n`);
      },
    );
}
