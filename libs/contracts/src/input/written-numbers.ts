import { JsonNumber } from './json-number';
import { endOfNumber, endOfString, type JsonScan, startsNumber } from './json-scan';

type Container = Record<string | number, unknown>;

/** An array or object of the text that is open at the current offset. */
interface Level {
  isArray: boolean;
  /** The index of the current item, or the offset of the current member's name; -1 before the name. */
  position: number;
  /** The parsed container, once it is needed; `null` if a later member with the same name replaced it. */
  container: Container | null | undefined;
  /** Whether numbers in the container stay as written. Set together with `container`. */
  isExact: boolean;
}

/**
 * Replaces the scanned numbers in `value`, the result of `JSON.parse`, with a {@link JsonNumber} each, in place. With
 * `within`, only numbers inside members with these names are replaced. Node 20 doesn't expose the text of numbers, so
 * this follows the text to their positions in the value.
 */
export function withWrittenNumbers(
  value: unknown,
  text: string,
  { written }: JsonScan,
  within?: ReadonlySet<string>,
): unknown {
  if (written.length === 0) return value;
  const root = [value];
  const path = new Path(text, root, within);
  let next = 0;
  let last: JsonNumber | undefined;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (!startsNumber(code)) {
      at = path.follow(code, at);
      continue;
    }
    const end = endOfNumber(text, at);
    if (at === written[next]) {
      next++;
      const number = text.slice(at, end);
      path.set((last = last?.text === number ? last : new JsonNumber(number)));
    } else if (next > 0) {
      path.unset(at, end);
    }
    at = end - 1;
  }
  return root[0];
}

/** The path to the current offset of a text. Containers are looked up only where they have a number to replace. */
class Path {
  private readonly levels: Level[];
  private depth = 0;

  constructor(
    private readonly text: string,
    root: unknown[],
    private readonly within: ReadonlySet<string> | undefined,
  ) {
    this.levels = [{ isArray: true, position: 0, container: root as unknown as Container, isExact: !within }];
  }

  /** Follows a character outside numbers, and returns the offset of the last character that belongs to it. */
  follow(code: number, at: number): number {
    const level = this.levels[this.depth] as Level;
    if (code === 0x2c) {
      level.position = level.isArray ? level.position + 1 : -1;
    } else if (code === 0x22) {
      if (level.position === -1) level.position = at;
      return endOfString(this.text, at);
    } else if (code === 0x5b || code === 0x7b) {
      const isArray = code === 0x5b;
      this.levels[++this.depth] = {
        isArray,
        position: isArray ? 0 : -1,
        container: undefined,
        isExact: false,
      };
    } else if (code === 0x5d || code === 0x7d) {
      this.depth--;
    }
    return at;
  }

  set(number: JsonNumber): void {
    const level = this.resolved(this.depth);
    const key = this.keyOf(level);
    if (!level.container || !this.isExact(level, key)) return;
    const found = memberOf(level.container, key);
    // An own `__proto__` is assigned like any other member.
    if (typeof found === 'number' || found instanceof JsonNumber) level.container[key] = number;
  }

  /** Of members with the same name, the last one counts. So an ordinary number undoes an earlier {@link set}. */
  unset(start: number, end: number): void {
    const level = this.resolved(this.depth);
    const key = this.keyOf(level);
    if (level.container?.[key] instanceof JsonNumber)
      level.container[key] = Number(this.text.slice(start, end));
  }

  private resolved(depth: number): Level {
    const level = this.levels[depth] as Level;
    if (level.container !== undefined) return level;
    const parent = this.resolved(depth - 1);
    const key = this.keyOf(parent);
    const found = parent.container && memberOf(parent.container, key);
    const fits =
      typeof found === 'object' && !(found instanceof JsonNumber) && Array.isArray(found) === level.isArray;
    level.container = fits ? (found as Container | null) : null;
    level.isExact = this.isExact(parent, key);
    return level;
  }

  private isExact(level: Level, key: string | number): boolean {
    return level.isExact || (typeof key === 'string' && this.within?.has(key) === true);
  }

  private keyOf({ isArray, position }: Level): string | number {
    if (isArray) return position;
    const name = this.text.slice(position + 1, endOfString(this.text, position));
    return name.includes('\\') ? (JSON.parse(`"${name}"`) as string) : name;
  }
}

const memberOf = (container: Container, key: string | number): unknown =>
  typeof key === 'number' || Object.hasOwn(container, key) ? container[key] : undefined;
