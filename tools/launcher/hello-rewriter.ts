import { crc32 } from 'node:zlib';

/** Header layout from libs/transport/FORMAT.md. It is the same in every protocol version. */
const PREAMBLE_BYTES = 8;
const LENGTH_FIELD_BYTES = 4;
const CHECKSUM_OFFSET = 4;
const CHECKED_OFFSET = 8;
const VERSIONS_OFFSET = 16;

export interface AnnouncedVersions {
  readonly min: number;
  readonly max: number;
}

/** Changes the versions in the HELLO of one direction of a link, to simulate a node of another release. */
export class HelloRewriter {
  private beginning: Buffer | undefined = Buffer.alloc(0);

  constructor(private readonly versions: AnnouncedVersions) {}

  /** Returns the bytes to forward now; none while the HELLO is incomplete. */
  pass(bytes: Buffer): Buffer {
    if (this.beginning === undefined) return bytes;
    this.beginning = Buffer.concat([this.beginning, bytes]);
    const seen = this.beginning;
    if (seen.length < PREAMBLE_BYTES + LENGTH_FIELD_BYTES) return Buffer.alloc(0);
    const length = seen.readUInt32BE(PREAMBLE_BYTES);
    const end = PREAMBLE_BYTES + LENGTH_FIELD_BYTES + length;
    if (seen.length < end) return Buffer.alloc(0);
    const hello = seen.subarray(PREAMBLE_BYTES, end);
    hello.writeUInt16BE(this.versions.min, VERSIONS_OFFSET);
    hello.writeUInt16BE(this.versions.max, VERSIONS_OFFSET + 2);
    hello.writeUInt32BE(crc32(hello.subarray(CHECKED_OFFSET), length), CHECKSUM_OFFSET);
    this.beginning = undefined;
    return seen;
  }
}
