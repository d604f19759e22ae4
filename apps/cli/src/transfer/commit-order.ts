import { closeSync, mkdtempSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';

/** The JSON of an object for an import request, and its place among the commits of the exported namespace. */
export interface PlacedObject {
  readonly json: string;
  readonly position: number;
  readonly ts: unknown;
  readonly line: number;
  /** False if the same object follows at a later position. */
  readonly isLast: boolean;
}

interface Entry extends Omit<PlacedObject, 'json'> {
  readonly json: string | { readonly offset: number; readonly bytes: number };
}

const MEMORY_CHARACTERS = 33_554_432;

/** Sorts the objects of an export, which has them in the order of their ids. Larger exports wait in a temporary file. */
export class CommitOrder {
  private entries: Entry[] = [];
  private characters = 0;
  private file: number | undefined;
  private fileBytes = 0;

  add(object: PlacedObject): void {
    if ((this.characters += object.json.length) <= MEMORY_CHARACTERS) return void this.entries.push(object);
    const bytes = Buffer.from(object.json);
    writeFileSync((this.file ??= openUnnamedFile()), bytes);
    this.entries.push({ ...object, json: { offset: this.fileBytes, bytes: bytes.length } });
    this.fileBytes += bytes.length;
  }

  /** Yields and removes all objects, by their positions. */
  *take(): Generator<PlacedObject> {
    const { entries, file = -1 } = this;
    [this.entries, this.characters, this.file, this.fileBytes] = [[], 0, undefined, 0];
    try {
      for (const entry of entries.sort((left, right) => left.position - right.position)) {
        const { json } = entry;
        yield { ...entry, json: typeof json === 'string' ? json : readText(file, json) };
      }
    } finally {
      if (file !== -1) closeSync(file);
    }
  }
}

/** Without a name, the file doesn't outlive the process, however that ends. */
function openUnnamedFile(): number {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'agentstate-import-'));
  const file = openSync(path.join(folder, 'objects'), 'w+');
  rmSync(folder, { recursive: true });
  return file;
}

function readText(file: number, { offset, bytes }: Exclude<Entry['json'], string>): string {
  const buffer = Buffer.alloc(bytes);
  readSync(file, buffer, 0, bytes, offset);
  return buffer.toString();
}
