import type { GroupId, LogIndex } from '#contracts';
import type { RoomRequest } from '../../disk/disk-account';
import type { CopyWork } from '../../protocol/disk-reports';
import { decodeBody } from '../../protocol/json-bodies';

/** A request of a group's leader about room on the receiver's disk (`PeerKind.room`). `id` is unique at the sender. */
export type RoomMessage =
  /** Reserves room, or renews a reservation with the size that remains. */
  | {
      readonly action: 'hold';
      readonly id: string;
      readonly request: RoomRequest;
      /** The member first applies the group's log up to here. */
      readonly after?: LogIndex | undefined;
    }
  | { readonly action: 'release'; readonly id: string }
  /** Fails like `hold`, and reserves nothing. */
  | { readonly action: 'check'; readonly request: RoomRequest }
  /** The same for the sender's state of a group, before the receiver joins that group. */
  | { readonly action: 'join'; readonly work: CopyWork; readonly group: GroupId };

export function decodeRoomMessage(body: Uint8Array): RoomMessage {
  return decodeBody<RoomMessage>(body, { action: 'string' });
}
