// The shards of a node share its peer port. A dialer selects one with a single byte before anything else, and waits
// until that shard has returned the byte. Neither the preamble nor a TLS record starts with such a byte.

const FIRST_MARK = 0x80;

export const shardMark = (shard: number): Buffer => Buffer.of(FIRST_MARK + shard);

/** Returns the shard that the first bytes of a connection select. */
export function markedShard(bytes: Buffer): number {
  return bytes.length === 1 ? Math.max(0, bytes.readUInt8() - FIRST_MARK) : 0;
}
