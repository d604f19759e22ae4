// The members of a run's body. Values of clients stay text, so that they keep their numbers and their order.
import { parseExactJson, stringifyExactJson } from '#contracts';
import { memberJson, visitMembers } from '../json/json-members';

/** Returns the items of a list that pass a check, with their numbers as written. Any other value is an empty list. */
export function itemsOf<Item>(json: string, isItem: (item: unknown) => item is Item): readonly Item[] {
  const list = parseExactJson(json);
  return Array.isArray(list) ? list.filter(isItem) : [];
}

/** Most members are plain strings, which need no parser. */
function valueOf(json: string): unknown {
  return json.startsWith('"') && !json.includes('\\') ? json.slice(1, -1) : JSON.parse(json);
}

/** One member. It is parsed or written as JSON at most once, however many versions of its run share it. */
class Field {
  private parsed: unknown;

  constructor(
    private text: string | undefined,
    private list?: readonly unknown[],
  ) {}

  get json(): string {
    return (this.text ??= stringifyExactJson(this.list));
  }

  get value(): unknown {
    return (this.parsed ??= valueOf(this.json));
  }

  items<Item>(isItem: (item: unknown) => item is Item): readonly Item[] {
    return (this.list ??= this.json === '[]' ? [] : itemsOf(this.json, isItem)) as readonly Item[];
  }
}

/** Immutable. A change copies no value, so a report with many starts costs no more for a run with many questions. */
export class RunFields {
  private constructor(private readonly fields: ReadonlyMap<string, Field>) {}

  static readonly EMPTY = new RunFields(new Map());

  /** Reads the value at `start` of stored JSON, and also returns the position behind it. Only an object has fields. */
  static at(stored: Uint8Array, start: number): { readonly fields: RunFields; readonly end: number } {
    const fields = new Map<string, Field>();
    const end = visitMembers(stored, start, (name, json) => fields.set(name, new Field(json)));
    return { fields: new RunFields(fields), end };
  }

  get size(): number {
    return this.fields.size;
  }

  has(name: string): boolean {
    return this.fields.has(name);
  }

  /** Returns the JSON text of a member. */
  get(name: string): string | undefined {
    return this.fields.get(name)?.json;
  }

  /** Returns `null` for a missing member. The value is shared, and must not be modified. */
  value(name: string): unknown {
    return this.fields.get(name)?.value ?? null;
  }

  /** Every call for the same member must have the same check. */
  items<Item>(name: string, isItem: (item: unknown) => item is Item): readonly Item[] {
    return this.fields.get(name)?.items(isItem) ?? [];
  }

  /** `null` removes a time, and `undefined` changes nothing. The items of a list must pass the check of that member. */
  with(changes: object): RunFields {
    const fields = this.copy();
    for (const name in changes) {
      const value = (changes as Record<string, unknown>)[name];
      if (value === null && name.endsWith('_at')) fields.delete(name);
      else if (Array.isArray(value)) fields.set(name, new Field(undefined, value));
      else if (value !== undefined) fields.set(name, new Field(stringifyExactJson(value)));
    }
    return new RunFields(fields);
  }

  without(name: string): RunFields {
    if (!this.has(name)) return this;
    const fields = this.copy();
    fields.delete(name);
    return new RunFields(fields);
  }

  withJson(name: string, json: string): RunFields {
    return new RunFields(this.copy().set(name, new Field(json)));
  }

  toJson(): string {
    const members: string[] = [];
    this.fields.forEach((field, name) => members.push(memberJson(name, field.json)));
    return `{${members.join(',')}}`;
  }

  /** The constructor of `Map` would create a list for each entry. */
  private copy(): Map<string, Field> {
    const fields = new Map<string, Field>();
    this.fields.forEach((field, name) => fields.set(name, field));
    return fields;
  }
}
