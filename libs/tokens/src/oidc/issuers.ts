import { readJson } from '#contracts';
import { isObject, isTextList, LIST_ENTRIES } from '../grants';

/** An entry of `OIDC_ISSUERS`; docs/reference/identity.md describes the fields. */
export interface Issuer {
  readonly url: string;
  readonly audiences: readonly string[];
  readonly acceptsIdTokens: boolean;
  readonly jwksUri?: string;
  readonly subjectClaim: string;
  readonly subjectPrefix: string;
  readonly refreshSeconds: number;
  readonly maxStaleSeconds: number;
  readonly maxQps?: number;
  readonly maxBodyBytes?: number;
  readonly rules: readonly Rule[];
}

/** Texts, each with at most one `{claim}`, or all values of a claim. */
export type ValueSource = readonly string[] | { readonly claim: string };

export interface Rule extends Partial<Record<keyof typeof LIST_ENTRIES, ValueSource>> {
  /** Each of these claims must have one of its values. */
  readonly when: readonly (readonly [claim: string, values: readonly unknown[]])[];
}

export const PLACEHOLDER = /\{([^{}]+)\}/;
const SECURE_URL = 'an https URL (http only for localhost)';

/** Anyone who can change the provider's keys on their path can sign tokens. */
export function isSecureUrl(text: unknown): text is string {
  if (typeof text !== 'string' || !URL.canParse(text)) return false;
  const { protocol, hostname } = new URL(text);
  return (
    protocol === 'https:' || (protocol === 'http:' && ['localhost', '127.0.0.1', '[::1]'].includes(hostname))
  );
}

/** Parses `OIDC_ISSUERS`. Throws a `RangeError` that names the invalid field. */
export function parseIssuers(json: string): readonly Issuer[] {
  let list: unknown;
  try {
    list = readJson(json);
  } catch (error) {
    throw new RangeError(`OIDC_ISSUERS must be JSON: ${(error as Error).message}`, { cause: error });
  }
  if (!isFilled(list)) throw invalid('', 'must be a list of at least one issuer');
  const issuers = list.map((entry, at) => issuerOf(new Fields(entry, `[${at}]`)));
  for (const [at, { url, subjectPrefix }] of issuers.entries()) {
    const others = issuers.toSpliced(at, 1);
    if (others.some((other) => other.url === url))
      throw invalid(`[${at}].issuer`, 'must be listed only once');
    if (others.some((other) => other.subjectPrefix.startsWith(subjectPrefix)))
      throw invalid(
        `[${at}].subject_prefix`,
        'must distinguish its subjects from those of the other issuers, for example "corp:"',
      );
  }
  return issuers;
}

function issuerOf(fields: Fields): Issuer {
  const text = (name: string): string | undefined => fields.optional(name, 'a string', isText);
  const count = (name: string, least: number, most: number): number | undefined =>
    fields.optional(
      name,
      `a whole number from ${least} to ${most}`,
      (value): value is number => Number.isInteger(value) && Number(value) >= least && Number(value) <= most,
    );
  const refreshSeconds = count('refresh_seconds', 1, 3_600) ?? 60;
  return fields.complete({
    url: fields.required('issuer', SECURE_URL, isSecureUrl),
    audiences: [fields.required('audience', 'a string or a list of strings', isAudience)].flat(),
    acceptsIdTokens: fields.optional('accept_id_tokens', 'true or false', isBoolean) ?? false,
    jwksUri: fields.optional('jwks_uri', SECURE_URL, isSecureUrl),
    subjectClaim: text('subject_claim') ?? 'sub',
    subjectPrefix: text('subject_prefix') ?? '',
    refreshSeconds,
    maxStaleSeconds: count('max_stale_seconds', refreshSeconds, 2_592_000) ?? 86_400,
    maxQps: count('max_qps', 1, 1e9),
    maxBodyBytes: count('max_bytes', 1, 1e9),
    rules: fields
      .required('rules', 'a list of at least one rule', isFilled)
      .map((rule, at) => ruleOf(new Fields(rule, `${fields.path}.rules[${at}]`))),
  });
}

function ruleOf(fields: Fields): Rule {
  const when = Object.entries(
    fields.optional('when', 'an object of claims and their values', isObject) ?? {},
  ).map(([claim, value]) => [claim, [value].flat()] as const);
  if (when.some(([, values]) => values.some((value) => typeof value === 'object')))
    throw invalid(
      `${fields.path}.when`,
      'must contain strings, numbers, booleans or lists of them; name a nested claim as "/outer/inner"',
    );
  const [ns, ops, regions, roles] = (['ns', 'ops', 'regions', 'roles'] as const).map((name) =>
    sourceOf(fields, name),
  );
  const rule = fields.complete({ when, ns, ops, regions, roles });
  if (roles ? ns || ops || regions : !ns || !ops)
    throw invalid(fields.path, 'must have either roles, or ns, ops and optionally regions');
  // Otherwise the pattern of "ann" would include the namespaces of "anna".
  if (isTextList(ns) && ns.some((text) => /\}[^/]*\*$/.test(text)))
    throw invalid(
      `${fields.path}.ns`,
      'must have a / between a {claim} and a *, for example agent://{sub}/*',
    );
  return rule;
}

function sourceOf(fields: Fields, name: keyof typeof LIST_ENTRIES): ValueSource | undefined {
  const { form, accepts } = LIST_ENTRIES[name];
  return fields.optional(name, `{"claim":"<name>"} or a list of ${form}`, (value): value is ValueSource =>
    isObject(value)
      ? Object.keys(value).length === 1 && isText(value['claim'])
      : isTextList(value) &&
        value.length > 0 &&
        value.every((text) => accepts(text.replace(PLACEHOLDER, 'x'))),
  );
}

const isText = (value: unknown): value is string => typeof value === 'string' && value !== '';
const isBoolean = (value: unknown): value is boolean => typeof value === 'boolean';
const isAudience = (value: unknown): value is string | string[] =>
  isText(value) || (isFilled(value) && value.every(isText));
const isFilled = (value: unknown): value is unknown[] => Array.isArray(value) && value.length > 0;
const invalid = (path: string, problem: string): RangeError =>
  new RangeError(`OIDC_ISSUERS${path} ${problem}.`);

/** Reads an object of the configuration. Unknown fields are errors: a misspelled `when` would match every token. */
class Fields {
  private readonly fields: Readonly<Record<string, unknown>>;
  private readonly known: string[] = [];

  constructor(
    value: unknown,
    readonly path: string,
  ) {
    if (!isObject(value)) throw invalid(path, 'must be an object');
    this.fields = value;
  }

  required<Value>(name: string, form: string, accepts: (value: unknown) => value is Value): Value {
    this.known.push(name);
    const value = this.fields[name];
    if (!accepts(value)) throw invalid(`${this.path}.${name}`, `must be ${form}`);
    return value;
  }

  optional<Value>(
    name: string,
    form: string,
    accepts: (value: unknown) => value is Value,
  ): Value | undefined {
    return this.required(name, form, (value) => value === undefined || accepts(value));
  }

  /** Returns the result if every field was read. */
  complete<Result>(result: Result): Result {
    const unknown = Object.keys(this.fields).find((name) => !this.known.includes(name));
    if (unknown !== undefined)
      throw invalid(`${this.path}.${unknown}`, `is unknown; use ${this.known.join(', ')}`);
    return result;
  }
}
