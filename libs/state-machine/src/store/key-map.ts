/** Converts each byte to one character, for a `Map` or `Set`. {@link KeyMap} is faster for many keys. */
export function keyString(key: Uint8Array): string {
  return String.fromCharCode.apply(null, key as unknown as number[]);
}

/** FNV-1a, with its upper bits mixed into the lower ones, which select a bucket. It has 30 bits, so V8 never boxes it. */
export function hashKey(key: Uint8Array): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ (key[at] as number), 0x01000193);
  return (hash ^ (hash >>> 15)) & 0x3fff_ffff;
}

export interface KeyEntry<Value> {
  readonly key: Uint8Array;
  readonly value: Value;
}

interface Link<Value> {
  readonly key: Uint8Array;
  readonly value: Value;
  readonly hash: number;
  /** The position in the list of entries. */
  readonly at: number;
  next: Link<Value> | undefined;
}

/** The hash has no secret, so a client can choose ids that share a bucket. Further keys go to a `Map`, whose hash has one. */
const LONGEST_CHAIN = 8;
const FIRST_BUCKETS = 4;

/** A map whose keys are bytes. Unlike a `Map`, it needs no string for each key. */
export class KeyMap<Value> {
  private readonly links: Link<Value>[] = [];
  private buckets = new Array<Link<Value> | undefined>(FIRST_BUCKETS);
  private overflow: Map<string, Link<Value>> | undefined;

  /** In the order in which their keys were first set. */
  get entries(): readonly KeyEntry<Value>[] {
    return this.links;
  }

  get(key: Uint8Array): KeyEntry<Value> | undefined {
    return this.find(key, hashKey(key));
  }

  /** Keeps a reference to `key`. Entries that were returned earlier keep their values. */
  set(key: Uint8Array, value: Value): void {
    const hash = hashKey(key);
    const replaced = this.find(key, hash);
    const link: Link<Value> = { key, value, hash, at: replaced?.at ?? this.links.length, next: undefined };
    this.links[link.at] = link;
    if (replaced) this.unlink(replaced);
    if (this.links.length > this.buckets.length) this.grow();
    else this.link(link);
  }

  private find(key: Uint8Array, hash: number): Link<Value> | undefined {
    for (let link = this.buckets[hash & (this.buckets.length - 1)]; link; link = link.next)
      if (link.hash === hash && equalBytes(link.key, key)) return link;
    return this.overflow?.get(keyString(key));
  }

  private link(link: Link<Value>): void {
    const bucket = link.hash & (this.buckets.length - 1);
    let length = 0;
    for (let other = this.buckets[bucket]; other; other = other.next) length++;
    if (length >= LONGEST_CHAIN) {
      (this.overflow ??= new Map()).set(keyString(link.key), link);
    } else {
      link.next = this.buckets[bucket];
      this.buckets[bucket] = link;
    }
  }

  private unlink(link: Link<Value>): void {
    const bucket = link.hash & (this.buckets.length - 1);
    if (this.buckets[bucket] === link) this.buckets[bucket] = link.next;
    for (let other = this.buckets[bucket]; other; other = other.next)
      if (other.next === link) other.next = link.next;
    this.overflow?.delete(keyString(link.key));
  }

  private grow(): void {
    this.buckets = new Array<Link<Value> | undefined>(this.buckets.length * 4);
    this.overflow = undefined;
    for (const link of this.links) this.link(link);
  }
}

export function equalBytes(left: Uint8Array, right: Uint8Array): boolean {
  if (left.length !== right.length) return false;
  for (let index = 0; index < left.length; index++) if (left[index] !== right[index]) return false;
  return true;
}

export function hasPrefix(bytes: Uint8Array, start: number, prefix: Uint8Array): boolean {
  for (let at = 0; at < prefix.length; at++) if (bytes[start + at] !== prefix[at]) return false;
  return true;
}
