import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { decodeText, InputError } from '#contracts';
import { CommandFailure, UsageError } from './terminal';

const isStandardInput = (file: string): boolean => file === '-' || file === '/dev/stdin';

export const inputName = (file: string): string => (isStandardInput(file) ? 'standard input' : file);

/** Reads the text of a file, or of standard input for `-`. */
export async function readInput(file: string): Promise<string> {
  try {
    // A stream waits for a slow writer, whereas reading a pipe as a file fails with EAGAIN.
    return decodeText(await (isStandardInput(file) ? buffer(process.stdin) : readFile(file)));
  } catch (error) {
    if (error instanceof InputError) throw new UsageError(`cannot read ${inputName(file)}: ${error.message}`);
    throw new CommandFailure(
      `cannot read ${inputName(file)}: ${(error as NodeJS.ErrnoException).code ?? String(error)}`,
    );
  }
}
