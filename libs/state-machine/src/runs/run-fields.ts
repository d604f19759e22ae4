// The members of a run's body. Values of clients stay text, so that they keep their numbers and their order.
import { decodeUtf8 } from '#codec';
import { parseExactJson, stringifyExactJson } from '#contracts';
import { members } from '../json/json-spans';

/** Returns the JSON text of each member of an object. */
export function fieldsAt(json: Uint8Array, start = 0): Map<string, string> {
  const fields = new Map<string, string>();
  for (const { key, value } of members(json, start))
    fields.set(
      JSON.parse(decodeUtf8(json, key.start, key.end)) as string,
      decodeUtf8(json, value.start, value.end),
    );
  return fields;
}

export function jsonOfFields(fields: Iterable<readonly [name: string, json: string]>): string {
  return `{${Array.from(fields, ([name, json]) => `${JSON.stringify(name)}:${json}`).join(',')}}`;
}

/** Returns the items of a list that pass a check, with their numbers as written. Any other value is an empty list. */
export function itemsOf<Item>(json: string, isItem: (item: unknown) => item is Item): readonly Item[] {
  const list = parseExactJson(json);
  return Array.isArray(list) ? list.filter(isItem) : [];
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
    return (this.parsed ??= JSON.parse(this.json) as unknown);
  }

  items<Item>(isItem: (item: unknown) => item is Item): readonly Item[] {
    return (this.list ??= itemsOf(this.json, isItem)) as readonly Item[];
  }
}

/** Immutable. A change copies no value, so a report with many starts costs no more for a run with many questions. */
export class RunFields {
  private constructor(private readonly fields: ReadonlyMap<string, Field>) {}

  static of(texts: Iterable<readonly [name: string, json: string]>): RunFields {
    const fields = new Map<string, Field>();
    for (const [name, json] of texts) fields.set(name, new Field(json));
    return new RunFields(fields);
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
    const fields = new Map(this.fields);
    for (const [name, value] of Object.entries(changes)) {
      if (value === null && name.endsWith('_at')) fields.delete(name);
      else if (Array.isArray(value)) fields.set(name, new Field(undefined, value));
      else if (value !== undefined) fields.set(name, new Field(stringifyExactJson(value)));
    }
    return new RunFields(fields);
  }

  without(name: string): RunFields {
    const fields = new Map(this.fields);
    fields.delete(name);
    return new RunFields(fields);
  }

  withJson(name: string, json: string): RunFields {
    return new RunFields(new Map(this.fields).set(name, new Field(json)));
  }

  toJson(): string {
    return jsonOfFields(Array.from(this.fields, ([name, field]) => [name, field.json] as const));
  }
}
