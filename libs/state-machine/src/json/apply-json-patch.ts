import { compareNumbers, isNumber, JsonNumber, LIMITS, setMember } from '#contracts';
import { isJsonObject, type JsonObject, memberOf, arrayIndex, type JsonPointer } from './json-pointer';
import type { JsonPatchOperation } from './json-patch';

export type JsonPatchResult =
  | { readonly kind: 'patched'; readonly value: unknown }
  /** A `test` operation failed. `at` is the index of the operation, from 0. */
  | { readonly kind: 'test_failed'; readonly at: number }
  /** An operation refers to a missing path, or copies or compares too much. */
  | { readonly kind: 'inapplicable'; readonly at: number; readonly reason: string };

/** The remaining work for patches, in visited values: copied or compared values, and shifted array items. */
export interface PatchEffort {
  visitsLeft: number;
  /** The cost of shifting one array item, because an item was inserted or removed before it. */
  readonly visitsPerShift: number;
}

const MAX_VISITS = 500_000;
/** Shifting an item takes about 1 ns, copying one takes hundreds. A power of two keeps sums exact. */
const VISITS_PER_SHIFT = 1 / 256;

/** The limit for all patches of a command with a budget. */
export function newPatchEffort(): PatchEffort {
  return { visitsLeft: MAX_VISITS, visitsPerShift: VISITS_PER_SHIFT };
}

/** The limit for one patch of a command without a budget. Shifts are free. */
function effortOfOnePatch(): PatchEffort {
  return { visitsLeft: MAX_VISITS, visitsPerShift: 0 };
}

/**
 * Maximum nesting depth while a patch is applied. Moves can nest values ever deeper, and the result is only checked
 * at the end.
 */
const MAX_LEVELS = 2 * LIMITS.jsonDepth;

/** Applies a patch. Modifies `document` in place; after a failure, it must be discarded. */
export function applyJsonPatch(
  document: unknown,
  operations: readonly JsonPatchOperation[],
  effort: PatchEffort = effortOfOnePatch(),
): JsonPatchResult {
  const patchedDocument = new PatchedDocument(document, effort);
  for (let at = 0; at < operations.length; at++) {
    const failure = patchedDocument.run(operations[at] as JsonPatchOperation);
    if (failure === 'test_failed') return { kind: 'test_failed', at };
    if (failure !== undefined) return { kind: 'inapplicable', at, reason: failure };
  }
  return { kind: 'patched', value: patchedDocument.value };
}

const ABSENT = Symbol('absent');
const NOTHING_THERE = 'the path does not exist';
const TOO_MUCH = 'the patch copies or compares too much';

/** A document that is being patched. Methods return an error text, or `undefined` on success. */
class PatchedDocument {
  constructor(
    public value: unknown,
    private readonly effort: PatchEffort,
  ) {}

  run(operation: JsonPatchOperation): string | undefined {
    const { path } = operation;
    switch (operation.op) {
      case 'add':
        return this.add(path, operation.value);
      case 'remove':
        return this.remove(path);
      case 'replace':
        return this.at(path) === ABSENT ? NOTHING_THERE : this.set(path, operation.value);
      case 'move': {
        const moved = this.at(operation.from);
        if (moved === ABSENT) return NOTHING_THERE;
        // A move to the same path changes nothing. This includes the root, which can't be removed.
        if (isSamePointer(operation.from, path)) return undefined;
        return this.remove(operation.from) ?? this.add(path, moved);
      }
      case 'copy': {
        const copied = this.at(operation.from);
        if (copied === ABSENT) return NOTHING_THERE;
        const copy = this.copy(copied);
        return this.isExhausted ? TOO_MUCH : this.add(path, copy);
      }
      case 'test': {
        const found = this.at(path);
        if (found === ABSENT) return 'test_failed';
        const isEqual = this.equal(found, operation.value);
        if (this.isExhausted) return TOO_MUCH;
        return isEqual ? undefined : 'test_failed';
      }
    }
  }

  private get isExhausted(): boolean {
    return this.effort.visitsLeft < 0;
  }

  private at(path: JsonPointer): unknown {
    let value = this.value;
    for (const token of path) {
      if (Array.isArray(value)) {
        const index = arrayIndex(token);
        if (index === undefined || index >= value.length) return ABSENT;
        value = value[index];
      } else if (isJsonObject(value) && Object.hasOwn(value, token)) {
        value = memberOf(value, token);
      } else {
        return ABSENT;
      }
    }
    return value;
  }

  private parentOf(path: JsonPointer): unknown {
    return this.at(path.slice(0, -1));
  }

  private add(path: JsonPointer, value: unknown): string | undefined {
    const token = path.at(-1);
    if (token === undefined) return this.set(path, value);
    const parent = this.parentOf(path);
    if (!Array.isArray(parent)) return this.set(path, value);
    const index = token === '-' ? parent.length : arrayIndex(token);
    if (index === undefined || index > parent.length) return 'the array index is out of range';
    this.effort.visitsLeft -= (parent.length - index) * this.effort.visitsPerShift;
    if (this.isExhausted) return TOO_MUCH;
    parent.splice(index, 0, value);
    return undefined;
  }

  private remove(path: JsonPointer): string | undefined {
    if (this.at(path) === ABSENT) return NOTHING_THERE;
    const token = path.at(-1);
    if (token === undefined) return 'the root cannot be removed';
    const parent = this.parentOf(path) as unknown[] | JsonObject;
    if (!Array.isArray(parent)) {
      delete parent[token];
      return undefined;
    }
    this.effort.visitsLeft -= (parent.length - Number(token)) * this.effort.visitsPerShift;
    if (this.isExhausted) return TOO_MUCH;
    parent.splice(Number(token), 1);
    return undefined;
  }

  /** Replaces a value, or adds a member to an object. */
  private set(path: JsonPointer, value: unknown): string | undefined {
    const token = path.at(-1);
    if (token === undefined) {
      this.value = value;
      return undefined;
    }
    const parent = this.parentOf(path);
    if (Array.isArray(parent)) parent[Number(token)] = value;
    else if (isJsonObject(parent)) setMember(parent, token, value);
    else return 'the parent is not an object or array';
    return undefined;
  }

  private copy(value: unknown, level = 0): unknown {
    if (typeof value !== 'object' || value === null || value instanceof JsonNumber) return value;
    if (!this.mayVisit(level)) return value;
    if (Array.isArray(value)) {
      this.effort.visitsLeft -= value.length;
      return this.isExhausted ? value : value.map((item) => this.copy(item, level + 1));
    }
    const copy: JsonObject = {};
    for (const key of Object.keys(value)) {
      if (--this.effort.visitsLeft < 0) break;
      setMember(copy, key, this.copy(memberOf(value as JsonObject, key), level + 1));
    }
    return copy;
  }

  /** Compares as defined in RFC 6902, section 4.6: members in any order, numbers by value. */
  private equal(left: unknown, right: unknown, level = 0): boolean {
    if (left === right) return true;
    if (isNumber(left) || isNumber(right))
      return isNumber(left) && isNumber(right) && compareNumbers(left, right) === 0;
    if (typeof left !== 'object' || typeof right !== 'object' || left === null || right === null)
      return false;
    if (!this.mayVisit(level)) return false;
    if (Array.isArray(left) || Array.isArray(right)) {
      if (!Array.isArray(left) || !Array.isArray(right) || left.length !== right.length) return false;
      this.effort.visitsLeft -= left.length;
      return left.every((item, index) => this.equal(item, right[index], level + 1));
    }
    const keys = Object.keys(left);
    this.effort.visitsLeft -= keys.length;
    if (keys.length !== Object.keys(right).length) return false;
    return keys.every(
      (key) =>
        Object.hasOwn(right, key) &&
        this.equal(memberOf(left as JsonObject, key), memberOf(right as JsonObject, key), level + 1),
    );
  }

  private mayVisit(level: number): boolean {
    this.effort.visitsLeft = level > MAX_LEVELS ? -1 : this.effort.visitsLeft - 1;
    return !this.isExhausted;
  }
}

function isSamePointer(left: JsonPointer, right: JsonPointer): boolean {
  return left.length === right.length && left.every((token, index) => token === right[index]);
}
