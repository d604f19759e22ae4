import { type Message, MessageType } from '#raft';
import type { LogStore } from '../../ports';

/**
 * Whether a follower must ignore an append for now; the leader sends it again. A backlog arrives faster than it is applied
 * and trimmed, and a log that has filled the disk can no longer be applied. Only entries that the group has committed
 * without this follower are ignored, so no client waits for them.
 */
export function lacksRoomForBacklog(log: LogStore, message: Message, hasUnapplied: () => boolean): boolean {
  const last = message.type === MessageType.append ? message.entries.at(-1) : undefined;
  if (last === undefined || last.index > message.commit || log.space() !== 'low') return false;
  const { freeBytes, lowWaterBytes } = log.stats();
  return freeBytes < lowWaterBytes / 2 || hasUnapplied();
}
