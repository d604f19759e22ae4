import { allocate, ByteReader, ByteWriter, CodecError } from '#codec';
import { groupId, type GroupId, type MemberId } from '#contracts';
import { decodeMessage, encodeMessageInto, messageBytes, type Message } from '#raft';
import type { Network } from '../ports';
import { PeerKind } from '../protocol/peer-kinds';

/**
 * Combines Raft messages of several groups for one peer into one frame: their count, then for each message its group
 * (u32), its length (u32) and its bytes. So the heartbeats of all groups in one turn share a frame.
 */
export class RaftFrame {
  private readonly parts: Uint8Array[] = [];
  private count = 0;
  private partBytes = 0;

  add(group: GroupId, message: Message): void {
    const bytes = allocate(messageBytes(message));
    encodeMessageInto(message, bytes, 0);
    const head = new ByteWriter(8);
    head.u32(group);
    head.u32(bytes.length);
    this.parts.push(head.finish(), bytes);
    this.count += 1;
    this.partBytes += 8 + bytes.length;
  }

  /** Size of the messages, including their headers. */
  get bytes(): number {
    return this.partBytes;
  }

  finish(): readonly Uint8Array[] {
    const head = new ByteWriter(4);
    head.u32(this.count);
    return [head.finish(), ...this.parts];
  }
}

/**
 * Yields the messages of a frame, in order. Entry data are views into `body`. Throws {@link CodecError} on invalid
 * bytes.
 */
export function* readRaftFrame(
  body: Uint8Array,
): Generator<{ readonly group: GroupId; readonly message: Message }> {
  const reader = new ByteReader(body);
  const count = reader.u32();
  for (let at = 0; at < count; at++) {
    const group = groupId(reader.u32());
    const length = reader.u32();
    const message = decodeMessage(reader.raw(length));
    if (message === undefined) throw new CodecError('a Raft message in an unsupported format');
    yield { group, message };
  }
  reader.expectEnd('the Raft messages');
}

/**
 * A frame that has reached this size is sent at once. With many groups, one turn may produce
 * more than a link accepts in one frame. A single message exceeds this size by at most one entry.
 */
const FULL_BYTES = 1_048_576;

/** Combines the Raft messages of one turn into a few frames for each peer. Raft repeats messages that are dropped. */
export class Outbox {
  private readonly frames = new Map<MemberId, RaftFrame>();

  constructor(private readonly network: Pick<Network, 'send' | 'flush'>) {}

  add(group: GroupId, message: Message): void {
    let frame = this.frames.get(message.to);
    if (frame === undefined) {
      frame = new RaftFrame();
      this.frames.set(message.to, frame);
    }
    frame.add(group, message);
    if (frame.bytes < FULL_BYTES) return;
    this.frames.delete(message.to);
    this.network.send(message.to, PeerKind.raft, frame.finish());
  }

  /** Sends an append on the lane `bulk`, so that it delays neither heartbeats nor other groups. */
  sendBacklog(group: GroupId, message: Message): void {
    const frame = new RaftFrame();
    frame.add(group, message);
    this.network.send(message.to, PeerKind.raft, frame.finish(), 'bulk');
  }

  flush(): void {
    if (this.frames.size === 0) return;
    for (const [member, frame] of this.frames) this.network.send(member, PeerKind.raft, frame.finish());
    this.frames.clear();
    // The caller may apply entries next, and the peers should not wait for that.
    this.network.flush?.();
  }
}
