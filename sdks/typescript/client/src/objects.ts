/** Any JSON value. */
export type Json =
  string | number | bigint | boolean | null | readonly Json[] | { readonly [key: string]: Json };

/** The origin of a change. */
export interface Provenance {
  /** The author: the `sub` or `jti` of the token or, on a server without keys, the client's `actor`. */
  readonly by?: string;
  /** The W3C `traceparent` header of the request. */
  readonly trace?: string;
}

/** One version of an object. Field names are those of the HTTP API. */
export interface StoredObject<Body = unknown> extends Provenance {
  /** Unique within its namespace. */
  readonly id: string;
  /** Its namespace. */
  readonly ns: string;
  /** The application's type of the object. Default `object`. */
  readonly type: string;
  /** Any JSON value. */
  readonly body: Body;
  /** Key-value pairs for queries and watches. */
  readonly tags: Readonly<Record<string, string>>;
  /** Seconds until the object expires; absent if it never does. */
  readonly ttl_seconds?: number;
  /** The time at which the object expires, RFC 3339; absent if it never does. */
  readonly expires_at?: string;
  /** The `commit` digests of the versions that this one was derived from. */
  readonly parents: readonly string[];
  /** A digest of the content and the parents. */
  readonly commit: string;
  /** The commit position of this version: strictly increasing within a namespace, never reused. */
  readonly commit_seq: number;
  /** The commit position at which the object was created. */
  readonly created_seq: number;
  /** Orders the versions of a merge, which share their `commit_seq`, by their commits in the fork. Absent for 0. */
  readonly merge_order?: number;
  /** The time at which the object was created, RFC 3339. Absent if an earlier server release wrote the version. */
  readonly created_at?: string;
  /** The time before which no worker can claim the object, RFC 3339; absent if there is none. */
  readonly not_before?: string;
  /** The number of times that the object was claimed; absent if it never was. */
  readonly attempts?: number;
  /** The commit time of this version, RFC 3339. */
  readonly ts: string;
}

/** An object to store. It replaces any object with the same id; the id is generated if omitted. */
export interface PutObject<Body = unknown> {
  /** 1 to 512 bytes of UTF-8. */
  readonly id?: string;
  /** Default `object`. */
  readonly type?: string;
  /** Any JSON value; default `null`. */
  readonly body?: Body;
  /** Key-value pairs for queries and watches, at most 64. Default none. */
  readonly tags?: Readonly<Record<string, string>>;
  /** Seconds until the object expires. Default: never. */
  readonly ttl_seconds?: number;
  /** The `commit` digests of the versions that this one is derived from. */
  readonly parents?: readonly string[];
  /** The time before which no worker can claim the object, RFC 3339. Default: none. */
  readonly not_before?: string;
  /** Sets the number of claims, for instance 0 to start over. By default, the object keeps its number. */
  readonly attempts?: number;
}

/** A deletion in an object's history. */
export interface DeletedVersion extends Provenance {
  /** Distinguishes a deletion from a stored version. */
  readonly deleted: true;
  /** The id of the deleted object. */
  readonly id: string;
  /** The commit position of the deletion. */
  readonly commit_seq: number;
  /** The commit time of the deletion, RFC 3339. */
  readonly ts: string;
  /** Why the object was deleted: `delete` (by a client) or `expired`. */
  readonly reason?: string;
}

/** One entry of an object's history: a stored version or a deletion. */
export type Version<Body = unknown> = (StoredObject<Body> & { readonly deleted?: false }) | DeletedVersion;

/** The result of a deletion. */
export interface Deleted {
  /** The commit position of the deletion. */
  readonly commit_seq: number;
}

/** The result of deleting several objects. */
export interface Deletion {
  /** The number of deleted objects. */
  readonly deleted: number;
  /** The commit position of the deletion. */
  readonly commit_seq: number;
  /** Whether further objects match; repeat the call to delete them. */
  readonly more: boolean;
}

/** A namespace with its number of objects, and their size as JSON. */
export interface NamespaceTotals {
  /** The name of the namespace. */
  readonly ns: string;
  /** The number of objects. */
  readonly objects: number;
  /** The size of all objects as JSON, in bytes. */
  readonly bytes: number;
  /** The size of the history in bytes. */
  readonly history_bytes: number;
  /** The commit position from which the history is retained. */
  readonly history_from_seq: number;
  /** The age at which history is removed. */
  readonly history_retention_seconds: number;
  /** The size above which the oldest history is removed. */
  readonly history_retention_bytes: number;
  /** `true` if the group of the namespace is unavailable. The sizes may then be outdated. */
  readonly unreachable?: boolean;
}

/** One step of a JSON patch (RFC 6902) over `{type, body, tags, ttl_seconds, not_before, attempts}`. */
export type JsonPatchStep =
  | { readonly op: 'add' | 'replace' | 'test'; readonly path: string; readonly value: unknown }
  | { readonly op: 'remove'; readonly path: string }
  | { readonly op: 'move' | 'copy'; readonly from: string; readonly path: string };

/** Changes to merge into a value: members to set, and `null` to remove an optional member. */
export type MergeBody<Value> = unknown extends Value
  ? unknown
  : Value extends readonly unknown[] | Primitive
    ? Value
    : {
        readonly [Key in keyof Value]?: object extends Pick<Value, Key>
          ? MergeBody<Value[Key]> | null
          : MergeBody<Value[Key]>;
      };

type Primitive = string | number | bigint | boolean | null | undefined;

/** A merge patch (RFC 7396), in which `null` removes a member; an array is a JSON patch (RFC 6902). */
export interface MergePatch<Body = unknown> {
  /** The new type. */
  readonly type?: string;
  /** Changes to merge into the body; `null` removes it. */
  readonly body?: MergeBody<Body> | null;
  /** Changes to merge into the tags. */
  readonly tags?: Readonly<Record<string, string | null>> | null;
  /** Seconds from now until the object expires; `null` to keep it indefinitely. */
  readonly ttl_seconds?: number | null;
  /** The time before which no worker can claim the object, RFC 3339; `null` for none. */
  readonly not_before?: string | null;
  /** The number of claims, for instance 0 to start over. */
  readonly attempts?: number | null;
}
/** A {@link MergePatch} or, as an array, a JSON patch. */
export type Patch<Body = unknown> = MergePatch<Body> | readonly JsonPatchStep[];

/** A condition on one JSON path in a query's `where`: a value, or operators with operands. */
export type Condition<Value = unknown> =
  | (unknown extends Value ? Primitive : Extract<Value, Primitive>)
  | {
      /** The value equals this one. */
      readonly eq?: Value;
      /** The value differs from this one, or there is none. */
      readonly ne?: Value;
      /** The value is greater. Numbers are compared with numbers, and strings with strings. */
      readonly gt?: Ordered<Value>;
      /** The value is greater or equal. */
      readonly gte?: Ordered<Value>;
      /** The value is less. */
      readonly lt?: Ordered<Value>;
      /** The value is less or equal. */
      readonly lte?: Ordered<Value>;
      /** The value equals one of these, at most 128. */
      readonly in?: readonly Value[];
      /** Whether there is a value. */
      readonly exists?: boolean;
    };

type Ordered<Value> = unknown extends Value
  ? number | bigint | string
  : Value extends number | bigint
    ? number | bigint
    : Value extends string
      ? string
      : never;

/**
 * Conditions on fields of a body by JSON path. Paths of member names, such as `$.owner.id`, are checked against the type
 * of the body to a depth of four; paths with brackets are not.
 */
export type Where<Body = unknown> = unknown extends Body
  ? Readonly<Record<string, Condition>>
  : { readonly [Field in FieldOf<Body, '$'> as Field[0]]?: Condition<Field[1]> } & {
      readonly [path: `$[${string}` | `$.${string}[${string}`]: Condition;
    };

/** The paths below `Path`, each with the type of its value. */
type FieldOf<Value, Path extends string, Depth extends readonly unknown[] = []> = Depth['length'] extends 4
  ? readonly [`${Path}.${string}`, unknown]
  : unknown extends Value
    ? readonly [`${Path}.${string}`, unknown]
    : Value extends readonly unknown[] | Primitive
      ? never
      : {
          [Key in keyof Value & string]:
            | readonly [`${Path}.${Key}`, Exclude<Value[Key], undefined>]
            | FieldOf<Value[Key], `${Path}.${Key}`, readonly [...Depth, Key]>;
        }[keyof Value & string];

/** Bounds of object ids, which are ordered by the bytes of their UTF-8. */
export interface IdRange {
  /** The id is greater. */
  readonly gt?: string;
  /** The id is greater or equal. */
  readonly gte?: string;
  /** The id is less. */
  readonly lt?: string;
  /** The id is less or equal. */
  readonly lte?: string;
}

/** Conditions on objects. An object must match all of them. */
export interface Filter<Body = unknown> {
  /** Tags that the object must have, with these values. */
  readonly tags?: Readonly<Record<string, string>>;
  /** The type that the object must have. */
  readonly type?: string;
  /** The prefix of the object ids. */
  readonly prefix?: string;
  /** A range of object ids. */
  readonly id?: IdRange;
  /** Maps JSON paths in the body, such as `$.status`, to conditions. */
  readonly where?: Where<Body>;
}

/** A query: a filter, and the form of its result. */
export interface Query<Body = unknown> extends Filter<Body> {
  /** Top-level fields of `body` to return. Default: all. */
  readonly fields?: readonly string[];
  /** The sort order. Default `id`. */
  readonly order?: 'id' | '-id' | 'commit_seq' | '-commit_seq';
}

/**
 * `Given` if the type of its field is too general to compare with `Expected`; otherwise `never`. A typed namespace
 * therefore checks literals, but accepts a value that is declared as `Patch` or `Query`, or a `string` for `'a' | 'b'`.
 */
export type Untyped<Given, Field extends string, Expected> = Given &
  (Given extends unknown ? (Field extends keyof Given ? General<Given[Field], Expected> : never) : never);

type General<Given, Expected> = string extends Given | keyof NonNullable<Given>
  ? unknown
  : 'other' extends Fit<Given, Expected>
    ? never
    : 'wider' extends Fit<Given, Expected>
      ? unknown
      : never;

/** The relation of each member of `Given` to the expected one. */
type Fit<Given, Expected> = {
  [Key in keyof Given]-?: Key extends keyof Expected
    ? Given[Key] extends Expected[Key]
      ? 'same'
      : [Extract<NonNullable<Expected[Key]>, Given[Key]>] extends [never]
        ? 'other'
        : 'wider'
    : 'other';
}[keyof Given];

/** The conditions of one operation in a batch. */
export interface BatchCondition {
  /** The version that the object must have. */
  readonly if_match?: number;
  /** `*`: the object must not exist. */
  readonly if_none_match?: '*';
}

/** One operation of a batch. */
export type BatchOperation =
  | ({ readonly op: 'put' } & PutObject & BatchCondition)
  | ({ readonly op: 'patch'; readonly id: string; readonly patch: Patch } & BatchCondition)
  | ({ readonly op: 'delete'; readonly id: string } & BatchCondition)
  | ({ readonly op: 'check'; readonly id: string } & BatchCondition);

/** The result of a batch. */
export interface BatchResult {
  /** The commit position of all operations. */
  readonly commit_seq: number;
  /** The results, in the order of the operations. */
  readonly results: readonly unknown[];
}
