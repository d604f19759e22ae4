import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { ChunkDecoder, decodeText, InputError } from '#contracts';
import { CommandFailure, UsageError } from './terminal';

const isStandardInput = (file: string): boolean => file === '-' || file === '/dev/stdin';

export const inputName = (file: string): string => (isStandardInput(file) ? 'standard input' : file);

/** Reads the text of a file, or of standard input for `-`. */
export async function readInput(file: string): Promise<string> {
  try {
    return decodeText(await buffer(readInputBytes(file)));
  } catch (error) {
    throw error instanceof InputError
      ? new UsageError(`cannot read ${inputName(file)}: ${error.message}`)
      : error;
  }
}

/** Like {@link readInput}, in parts. Invalid text throws an `InputError` without a position. */
export async function* readInputChunks(file: string): AsyncGenerator<string> {
  const decoder = new ChunkDecoder();
  for await (const bytes of readInputBytes(file)) yield* decoder.add(bytes);
  yield* decoder.add(undefined);
}

export async function* readInputBytes(file: string): AsyncGenerator<Buffer> {
  try {
    // A stream waits for a slow writer, whereas reading a pipe as a file fails with EAGAIN.
    yield* (isStandardInput(file) ? process.stdin : createReadStream(file)) as AsyncIterable<Buffer>;
  } catch (error) {
    throw new CommandFailure(
      `cannot read ${inputName(file)}: ${(error as NodeJS.ErrnoException).code ?? String(error)}`,
    );
  }
}
