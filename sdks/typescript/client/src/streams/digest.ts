/** Computes a digest in steps. Node's own hashes have the same form. */
export interface Digest {
  update(bytes: Uint8Array): unknown;
  digest(encoding: 'hex'): string;
}

const BLOCK_BYTES = 64;
const ROUNDS = 64;

/** The first 32 bits of the fractional parts of the roots of the first primes (FIPS 180-4, sections 4.2.2 and 5.3.3). */
function rootsOfPrimes(count: number, exponent: number): Int32Array {
  const primes: number[] = [];
  for (let number = 2; primes.length < count; number++)
    if (primes.every((prime) => number % prime !== 0)) primes.push(number);
  return Int32Array.from(primes, (prime) => ((prime ** exponent % 1) * 2 ** 32) | 0);
}

/** Computed at the first use. */
let roundConstants: Int32Array | undefined;
let firstState: Int32Array | undefined;

const rotated = (word: number, bits: number): number => (word >>> bits) | (word << (32 - bits));

/**
 * SHA-256 (FIPS 180-4) for data that doesn't fit into memory. The Web Crypto API only takes all data at once, and is
 * missing on pages without HTTPS.
 */
export class Sha256 implements Digest {
  private readonly constants = (roundConstants ??= rootsOfPrimes(ROUNDS, 1 / 3));
  private readonly state = (firstState ??= rootsOfPrimes(8, 1 / 2)).slice();
  private readonly words = new Int32Array(ROUNDS);
  private readonly block = new Uint8Array(BLOCK_BYTES);
  private readonly view = new DataView(this.block.buffer);
  private bytes = 0;

  update(data: Uint8Array): void {
    for (let at = 0; at < data.length;) {
      const used = this.bytes % BLOCK_BYTES;
      const part = data.subarray(at, at + BLOCK_BYTES - used);
      this.block.set(part, used);
      this.bytes += part.length;
      at += part.length;
      if (used + part.length === BLOCK_BYTES) this.processBlock();
    }
  }

  digest(): string {
    const { bytes } = this;
    this.update(Uint8Array.of(0x80));
    this.update(new Uint8Array((BLOCK_BYTES * 2 - 8 - (this.bytes % BLOCK_BYTES)) % BLOCK_BYTES));
    const length = new DataView(new ArrayBuffer(8));
    length.setBigUint64(0, BigInt(bytes) * 8n);
    this.update(new Uint8Array(length.buffer));
    return Array.from(this.state, (word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
  }

  private processBlock(): void {
    const { words, state, constants } = this;
    for (let at = 0; at < 16; at++) words[at] = this.view.getInt32(at * 4);
    for (let at = 16; at < ROUNDS; at++) {
      const [early, late] = [words[at - 15] as number, words[at - 2] as number];
      const s0 = rotated(early, 7) ^ rotated(early, 18) ^ (early >>> 3);
      const s1 = rotated(late, 17) ^ rotated(late, 19) ^ (late >>> 10);
      words[at] = ((words[at - 16] as number) + s0 + (words[at - 7] as number) + s1) | 0;
    }
    let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = state;
    for (let at = 0; at < ROUNDS; at++) {
      const s1 = rotated(e, 6) ^ rotated(e, 11) ^ rotated(e, 25);
      const t1 = (h + s1 + ((e & f) ^ (~e & g)) + (constants[at] as number) + (words[at] as number)) | 0;
      const s0 = rotated(a, 2) ^ rotated(a, 13) ^ rotated(a, 22);
      const t2 = (s0 + ((a & b) ^ (a & c) ^ (b & c))) | 0;
      h = g;
      g = f;
      f = e;
      e = (d + t1) | 0;
      d = c;
      c = b;
      b = a;
      a = (t1 + t2) | 0;
    }
    for (const [at, word] of [a, b, c, d, e, f, g, h].entries())
      state[at] = ((state[at] as number) + word) | 0;
  }
}
