import { NAMESPACE_PATTERN, type NamespacePattern, RESERVED_NAMESPACE_PREFIX } from '#contracts';

/** Operations that a token may grant. */
export const OPERATIONS = ['PUT', 'GET', 'DELETE', 'WATCH', 'LEASE', 'ANSWER', 'ADMIN'] as const;
export type Operation = (typeof OPERATIONS)[number];

export const ROLE_NAME = /^[A-Za-z0-9][A-Za-z0-9._:/-]{0,127}$/;
/** Entries in one list of a role's grant or of a restriction. */
export const LIST_ENTRIES_MAX = 64;

/** Operations on namespaces. Grants add up, but the operations of one never apply to the namespaces of another. */
export interface Grant {
  readonly namespaces: readonly NamespacePattern[];
  readonly operations: ReadonlySet<string>;
  /** Regions of the nodes that accept it; `undefined` for any. */
  readonly regions?: readonly string[];
}

/** An upper limit for all grants of a token. An absent member doesn't limit them. */
export type Restriction = Partial<Grant>;

/** A grant in roles and responses. */
export interface GrantJson {
  readonly ns: readonly string[];
  readonly ops: readonly string[];
  readonly regions?: readonly string[];
}

export function grantOf({ ns, ops, regions }: GrantJson): Grant {
  return { namespaces: ns.map(patternOf), operations: new Set(ops), regions };
}

export function grantJson({ namespaces, operations, regions }: Grant): GrantJson {
  const ns = namespaces.map(({ text, isPrefix }) => (isPrefix ? `${text}*` : text));
  return { ns, ops: [...operations], regions };
}

export function patternOf(text: string): NamespacePattern {
  return text.endsWith('*') ? { text: text.slice(0, -1), isPrefix: true } : { text, isPrefix: false };
}

export const isNamespacePattern = (text: string): boolean =>
  text === '*' || NAMESPACE_PATTERN.test(patternOf(text).text);

/** The valid entries of each list that an operator writes. */
export const LIST_ENTRIES = {
  ns: { form: 'namespaces, each with an optional * at its end', accepts: isNamespacePattern },
  ops: {
    form: `operations (${OPERATIONS.join(', ')})`,
    accepts: (text: string) => OPERATIONS.some((one) => one === text),
  },
  regions: {
    form: 'names of regions',
    accepts: (text: string) => /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/.test(text),
  },
  roles: { form: 'names of roles', accepts: (text: string) => ROLE_NAME.test(text) },
} as const;

export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export const isTextList = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((item) => typeof item === 'string');

/** Describes why a value is not a {@link GrantJson}; `undefined` if it is one. */
export function grantError(value: unknown): string | undefined {
  const fields = ['ns', 'ops', 'regions'] as const;
  if (!isObject(value) || Object.keys(value).some((key) => !fields.some((field) => field === key)))
    return 'a grant must be an object with ns, ops and optionally regions';
  for (const field of fields) {
    const list = value[field];
    const { form, accepts } = LIST_ENTRIES[field];
    if (list === undefined && field === 'regions') continue;
    if (!isTextList(list) || list.length === 0 || list.length > LIST_ENTRIES_MAX || !list.every(accepts))
      return `${field} must be a list of 1 to ${LIST_ENTRIES_MAX} ${form}`;
  }
  return undefined;
}

/** Whether a grant applies to a namespace. */
export function reaches({ namespaces }: Grant, ns: string): boolean {
  return covers(namespaces, { text: ns, isPrefix: false });
}

/** Returns the parts of the grants that every restriction allows. */
export function narrowed(grants: readonly Grant[], restrictions: readonly Restriction[]): readonly Grant[] {
  // Joined first, so that a long chain costs one comparison for each grant.
  const limit = joined(restrictions);
  return grants.map((grant) => intersection(grant, limit) as Grant);
}

/** Returns one restriction with the effect of all. */
export const joined = (restrictions: readonly Restriction[]): Restriction =>
  restrictions.reduce(intersection, {});

function intersection(left: Restriction, right: Restriction): Restriction {
  return {
    namespaces: common(left.namespaces, right.namespaces, (one, other) => {
      // Two patterns are either disjoint, or one contains the other.
      const kept = one.filter(coveredBy(other));
      const isKept = coveredBy(kept);
      return [...kept, ...other.filter(coveredBy(one)).filter((pattern) => !isKept(pattern))];
    }),
    operations: common(
      left.operations,
      right.operations,
      (one, other) => new Set([...one].filter((name) => other.has(name))),
    ),
    regions: common(left.regions, right.regions, (one, other) => one.filter((name) => other.includes(name))),
  };
}

function common<List>(
  one: List | undefined,
  other: List | undefined,
  intersect: (one: List, other: List) => List,
): List | undefined {
  return one && other ? intersect(one, other) : (one ?? other);
}

/** Like {@link covers}, by binary search: clients choose the lists of a derived token, before any rate limit applies. */
function coveredBy(patterns: readonly NamespacePattern[]): (inner: NamespacePattern) => boolean {
  // With this mark, a prefix only matches names that are reserved like itself.
  const keyOf = ({ text }: NamespacePattern): string =>
    text.startsWith(RESERVED_NAMESPACE_PREFIX) ? `r${text}` : `d${text}`;
  const names = new Set(patterns.filter(({ isPrefix }) => !isPrefix).map(({ text }) => text));
  const sorted = patterns
    .filter(({ isPrefix }) => isPrefix)
    .map(keyOf)
    .sort();
  // Without nested prefixes, only the last one up to a name can match it.
  const outermost: string[] = [];
  for (const key of sorted)
    if (outermost.length === 0 || !key.startsWith(outermost.at(-1)!)) outermost.push(key);
  return (inner) => {
    if (!inner.isPrefix && names.has(inner.text)) return true;
    const key = keyOf(inner);
    let [low, high] = [0, outermost.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (outermost[middle]! <= key) low = middle + 1;
      else high = middle;
    }
    return low > 0 && key.startsWith(outermost[low - 1]!);
  };
}

/** Reserved namespaces have to be named: `*` doesn't cover them. */
function covers(patterns: readonly NamespacePattern[], inner: NamespacePattern): boolean {
  const isReserved = inner.text.startsWith(RESERVED_NAMESPACE_PREFIX);
  return patterns.some(({ text, isPrefix }) =>
    isPrefix
      ? inner.text.startsWith(text) && (!isReserved || text.startsWith(RESERVED_NAMESPACE_PREFIX))
      : !inner.isPrefix && inner.text === text,
  );
}
