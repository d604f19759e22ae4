/** The TypeScript SDK, which can't import this class, writes any object with this member as a number. */
const TEXT: unique symbol = Symbol.for('agentstate.json-number');

const ROUNDED = new Error('a number would be rounded');
let mayRound = true;

/** A number whose JSON text differs from that of the nearest double, such as `1.0` or `1234567890123456789`. */
export class JsonNumber {
  // Private, so that code that walks over the members of objects finds none.
  readonly #text: string;
  readonly #double: number;
  #excess: bigint | undefined;

  constructor(text: string) {
    this.#text = text;
    this.#double = Number(text);
  }

  get text(): string {
    return this.#text;
  }

  get [TEXT](): string {
    return this.#text;
  }

  /** The nearest double. */
  get double(): number {
    return this.#double;
  }

  /** The difference between an integer and the printed form of its double; 0 for a fraction. */
  get excess(): bigint {
    if (this.#excess !== undefined) return this.#excess;
    const { double } = this;
    const integer = Math.abs(double) > Number.MAX_SAFE_INTEGER ? integerOf(this.#text) : undefined;
    return (this.#excess = integer === undefined ? 0n : integer - (integerOf(String(double)) as bigint));
  }

  /** Whether the printed form of the double has the same decimal value. */
  get survivesAsDouble(): boolean {
    // A double keeps 15 digits, except near the lower end of its range.
    if (this.#text.length <= 15 && Math.abs(this.#double) > 1e-300) return true;
    const [written, printed] = [decimalOf(this.#text), decimalOf(String(this.double))];
    return written.digits === printed.digits && written.exponent === printed.exponent;
  }

  toJSON(): number {
    if (!mayRound) throw ROUNDED;
    return this.double;
  }
}

/** Calls `JSON.stringify`, and stops at the first {@link JsonNumber}. Ordinary values thus need no search for one. */
export function stringifyUnlessRounded(value: unknown): string | undefined {
  mayRound = false;
  try {
    return JSON.stringify(value);
  } catch (error) {
    if (error !== ROUNDED) throw error;
    return undefined;
  } finally {
    mayRound = true;
  }
}

export function isNumber(value: unknown): value is number | JsonNumber {
  return typeof value === 'number' || value instanceof JsonNumber;
}

/** Orders integers exactly, and fractions as their nearest doubles. The order refines that of the doubles. */
export function compareNumbers(left: number | JsonNumber, right: number | JsonNumber): number {
  const difference = doubleOf(left) - doubleOf(right);
  if (difference !== 0) return difference;
  if (left instanceof JsonNumber && right instanceof JsonNumber && left.text === right.text) return 0;
  const [one, other] = [excessOf(left), excessOf(right)];
  return one === other ? 0 : one < other ? -1 : 1;
}

const doubleOf = (value: number | JsonNumber): number => (typeof value === 'number' ? value : value.double);
const excessOf = (value: number | JsonNumber): bigint => (typeof value === 'number' ? 0n : value.excess);

/** The value of a number in the range of doubles; `undefined` if it has a fraction. */
function integerOf(text: string): bigint | undefined {
  const { digits, exponent } = decimalOf(text);
  return exponent < 0 ? undefined : BigInt(digits) * 10n ** BigInt(exponent);
}

/** The normal form `digits × 10^exponent`, whose digits neither begin nor end with a zero, unless the number is 0. */
function decimalOf(text: string): { readonly digits: string; readonly exponent: number } {
  const parts = /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/.exec(text);
  if (!parts) throw new Error('not a JSON number');
  const [, sign = '', whole = '', fraction = '', exponent = '0'] = parts;
  const digits = whole + fraction;
  let start = 0;
  while (digits[start] === '0') start++;
  if (start === digits.length) return { digits: '0', exponent: 0 };
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  return { digits: sign + digits.slice(start, end), exponent: Number(exponent) + whole.length - end };
}
