import { RESERVED_NAMESPACE_PREFIX } from '#contracts';
import { isGroupName } from './default-group';

/** Whether a name is a pattern such as `t/eu/*`. The name of a namespace has no asterisk. */
export const isPattern = (name: string): boolean => name.endsWith('*');

export const patternOf = (prefix: string): string => `${prefix}*`;

export const prefixOf = (pattern: string): string => pattern.slice(0, -1);

/** Values by the beginning of a namespace's name. A lookup takes one step for each distinct length of the prefixes. */
export class PrefixMap<Value> {
  private readonly byPrefix = new Map<string, Value>();
  /** Longest first. */
  private lengths: readonly number[] = [];

  get(prefix: string): Value | undefined {
    return this.byPrefix.get(prefix);
  }

  set(prefix: string, value: Value): void {
    this.byPrefix.set(prefix, value);
    if (!this.lengths.includes(prefix.length))
      this.lengths = [...this.lengths, prefix.length].sort((left, right) => right - left);
  }

  values(): Iterable<Value> {
    return this.byPrefix.values();
  }

  /** Returns the value of the longest prefix of a name that passes `accepts`. No prefix matches an internal name. */
  longest(name: string, accepts?: (value: Value) => boolean): Value | undefined {
    for (const length of this.lengths) {
      const value = length > name.length ? undefined : this.byPrefix.get(name.slice(0, length));
      if (value === undefined || accepts?.(value) === false) continue;
      return isGroupName(name) || name.startsWith(RESERVED_NAMESPACE_PREFIX) ? undefined : value;
    }
    return undefined;
  }
}
