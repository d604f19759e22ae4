import { ByteWriter } from '#codec';

/** The bytes of a download from the offset `start` to `end`. */
export class ByteQueue {
  start = 0;
  end = 0;
  private readonly parts: Uint8Array[] = [];

  push(bytes: Uint8Array): void {
    this.parts.push(bytes);
    this.end += bytes.length;
  }

  /** Returns fewer bytes if the queue ends earlier. */
  read(offset: number, length: number): Uint8Array {
    const writer = new ByteWriter(Math.max(0, Math.min(length, this.end - offset)));
    let at = this.start;
    for (const part of this.parts) {
      if (at >= offset + length) break;
      writer.raw(part.subarray(Math.max(0, offset - at), offset + length - at));
      at += part.length;
    }
    return writer.finish();
  }

  /** Drops the parts that end at or before an offset. */
  dropBefore(offset: number): void {
    for (let [part] = this.parts; part && this.start + part.length <= offset; [part] = this.parts) {
      this.start += part.length;
      this.parts.shift();
    }
  }
}
