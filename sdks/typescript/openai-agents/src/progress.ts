// Stores the progress of a run, a JSON object of any size, as a series of changes in results of `once`.
import { isDeepStrictEqual } from 'node:util';
import type { RunContext } from '@agentstate/client';
import { isRecord } from './session.js';

/** Fits into a result of 1 MiB, even at six bytes per character. */
const PART_CHARACTERS = 131_072;
/** The session has the items of the stored steps, so no retry may discard those. */
const CHECKPOINT = { checkpoint: true };

interface Part {
  readonly text: string;
  readonly first: boolean;
  readonly last: boolean;
}
type Change =
  | { readonly fields: Record<string, Change>; readonly removed: string[] }
  | { readonly keep: number; readonly items: unknown[] }
  | { readonly value: unknown };

export class Progress<Fields extends object> {
  fields: Partial<Fields> = {};
  private parts = 0;
  private saving: Promise<void> = Promise.resolve();

  constructor(private readonly run: RunContext) {}

  async load(): Promise<void> {
    // Otherwise, `once` would void the output of the stored steps.
    await this.run.resume(this.run.output);
    for (let text = ''; this.run.isReplaying; this.parts++) {
      const part = await this.read(`runAgent/${this.parts}`);
      if (!part) return;
      // A crash can leave a change without its last part.
      text = part.first ? part.text : text + part.text;
      if (part.last) this.fields = changed(this.fields, JSON.parse(text) as Change) as Fields;
    }
  }

  /** Returns a result of `once`, if it exists. An error leaves the name free, but later attempts get it first. */
  private async read(name: string): Promise<Part | undefined> {
    const missing = new RangeError('this step is not stored yet');
    for (;;) {
      try {
        return await this.run.once<Part>(name, () => Promise.reject(missing), CHECKPOINT);
      } catch (error) {
        if (error === missing) return undefined;
        if (!(error instanceof RangeError)) throw error;
      }
    }
  }

  /** Commits after the output so far and after earlier calls. If one call fails, all later ones do. */
  save(update: (fields: Partial<Fields>) => Partial<Fields>): Promise<void> {
    return (this.saving = this.saving.then(async () => {
      const fields = JSON.parse(JSON.stringify(update(this.fields))) as Fields;
      const text = JSON.stringify(change(this.fields, fields));
      for (let start = 0, end; start < text.length; start = end, this.parts++) {
        end = start + PART_CHARACTERS;
        // The server refuses half of a surrogate pair.
        if (/[\udc00-\udfff]/.test(text.charAt(end))) end++;
        const part: Part = { text: text.slice(start, end), first: start === 0, last: end >= text.length };
        await this.run.once(`runAgent/${this.parts}`, () => part, CHECKPOINT);
      }
      this.fields = fields;
      this.run.progressed();
    }));
  }

  flush(): Promise<void> {
    return this.saving;
  }
}

/** Returns the number of equal items at the start of two lists. */
export function commonLength(old: readonly unknown[], next: readonly unknown[]): number {
  const at = old.findIndex((item, index) => !isDeepStrictEqual(item, next[index]));
  return at < 0 ? old.length : at;
}

/** A `RunState` contains the whole history, which must not be stored again with each step. */
function change(old: unknown, next: unknown): Change {
  if (Array.isArray(old) && Array.isArray(next)) {
    const keep = commonLength(old, next);
    return { keep, items: next.slice(keep) };
  }
  if (!isRecord(old) || !isRecord(next)) return { value: next };
  const names = Object.keys(next).filter((name) => !isDeepStrictEqual(old[name], next[name]));
  return {
    fields: Object.fromEntries(names.map((name) => [name, change(old[name], next[name])])),
    removed: Object.keys(old).filter((name) => !Object.hasOwn(next, name)),
  };
}

function changed(old: unknown, by: Change): unknown {
  if ('value' in by) return by.value;
  if ('keep' in by) return [...(old as unknown[]).slice(0, by.keep), ...by.items];
  const fields = new Map(Object.entries(old as object));
  for (const name of by.removed) fields.delete(name);
  for (const [name, one] of Object.entries(by.fields)) fields.set(name, changed(fields.get(name), one));
  return Object.fromEntries(fields);
}
