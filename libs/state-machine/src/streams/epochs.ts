// Epochs distinguish the bytes of a stream from others that had the same positions; see `StreamPlace`.
import { streamOffset, type StreamPlace } from '#contracts';
import { NO_VALUE, Table } from '../store/format';
import { keyAfter, tableRange } from '../store/keys';
import { lastRestore } from '../rows/restores';
import type { StateReader, WriteSet } from '../store/state-reader';
import { decodeStream, encodeStream, type StreamRow } from './stream-row';

type Epochs = Pick<StreamRow, 'epochs'>;

export function epochAt({ epochs }: Epochs, position: number): number {
  return epochs.filter(({ from }) => from < position).at(-1)?.epoch ?? 0;
}

export function offsetAt(stream: Epochs, position: number): string {
  return streamOffset(position, epochAt(stream, position));
}

/** Returns the epochs of a stream that continues at a position, in a new epoch if there is one. */
export function epochsFrom({ epochs }: Epochs, position: number, epoch?: number): StreamRow['epochs'] {
  const earlier = epochs.filter(({ from }) => from < position);
  return epoch === undefined ? earlier : [...earlier, { epoch, from: position }];
}

/** The content type of a file of the SDKs. They compute its offsets, and check its digest at the end. */
const FILE = /; size=\d+; sha256=[0-9a-f]{64}$/;

/** Whether a client at this place has read other bytes than the stream has before it. */
export function isOfOtherData(
  reader: StateReader,
  stream: StreamRow,
  { epoch, position }: StreamPlace,
): boolean {
  if (epoch === epochAt(stream, position)) return false;
  // Epoch 0 can be a bare position. After a restore, it can also be an offset that an older release returned.
  return epoch !== 0 || (!FILE.test(stream.contentType) && lastRestore(reader) !== undefined);
}

const PART_STREAMS = 4_096;

/** Yields the rows of all streams, each with a new epoch at its end. */
export function* restoredStreams(reader: StateReader, epoch: number): Generator<WriteSet['puts']> {
  for (let range = tableRange(Table.streams); ;) {
    const rows = [...reader.scan({ ...range, limit: PART_STREAMS })];
    const [last] = rows.at(-1) ?? [];
    if (last === undefined) return;
    range = { ...range, gte: keyAfter(last, NO_VALUE) };
    yield rows.map(([key, row]) => {
      const stream = decodeStream(row);
      return [key, encodeStream({ ...stream, epochs: epochsFrom(stream, stream.tail, epoch) })];
    });
  }
}
