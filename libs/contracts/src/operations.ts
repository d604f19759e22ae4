// The operations of a write.
import type { Tags } from './changes';
import type { CommitSeq } from './identifiers';

/** Conditions on the current version of an object. The operation runs only if they hold. */
export interface Preconditions {
  /** The object must have this `commit_seq`. */
  readonly ifMatch?: CommitSeq;
  /** The object must not exist. */
  readonly ifNoneMatch?: boolean;
}

export interface PutOperation extends Preconditions {
  readonly op: 'put';
  readonly id: string;
  readonly type: string;
  /** The body as compact JSON text. Its depth and the precision of its numbers are already checked. */
  readonly bodyJson: string;
  readonly tags: Tags;
  readonly ttlSeconds?: number;
  readonly parents: readonly string[];
  /** Until this time, in milliseconds since 1970, no client can claim the object. */
  readonly notBeforeMs?: number;
  /** Sets the number of claims. If absent, the object keeps its number. */
  readonly attempts?: number;
  /** Set by imports and merges. Needs {@link COPIES_LEVEL}. */
  readonly copied?: CopiedVersion | undefined;
}

/** The command level from which on puts can copy a version, and merges and erasures cover streams. */
export const COPIES_LEVEL = 8;

/** The content type of an import request. Without it, `/v1/stream/import` is a stream. */
export const IMPORT_MEDIA_TYPE = 'application/vnd.agentstate.import+json';

/** The properties that a put takes over from a version in another namespace. */
export interface CopiedVersion {
  /** Becomes `ts`, as far as `ts` then follows the order of the namespace's commits. Or {@link PREVIOUS_TIME}. */
  readonly timeMs: number;
  /** Applies if the put creates the object; 0 if unknown. */
  readonly createdMs: number;
  /** Shortens the time to live of this version. A renewal has the whole length again. 0 if unknown. */
  readonly expiresAtMs: number;
  /** Orders the versions of a merge, which share a commit position, by their commits in the fork. */
  readonly mergeOrder: number;
}

/** Stands for the `ts` of the namespace's previous commit, so that the parts of a large commit share theirs. */
export const PREVIOUS_TIME = 1;

export interface DeleteOperation extends Preconditions {
  readonly op: 'delete';
  readonly id: string;
}

/** Changes the version of an object that is current when the command is applied. */
export interface PatchOperation extends Preconditions {
  readonly op: 'patch';
  readonly id: string;
  /** JSON Merge Patch (RFC 7396) or JSON Patch (RFC 6902), applied to `{type, body, tags, ttl_seconds}`. */
  readonly format: 'merge' | 'json';
  /** The patch as compact JSON text, already validated. */
  readonly patchJson: string;
  /** Maximum size of the resulting body: the request limit of the node that proposed the patch. */
  readonly limitBytes: number;
}

/** Checks conditions without changing the object. Without conditions, checks that the object exists. */
export interface CheckOperation extends Preconditions {
  readonly op: 'check';
  readonly id: string;
}

export type Operation = PutOperation | PatchOperation | DeleteOperation | CheckOperation;
