import type { GroupId } from '#contracts';

/** The replica's state is readable, but differs from that of a majority. */
export class StateOutvoted extends Error {}

/** The replica's state was deleted to make room on the disk. Its log stays. */
export class StateDeleted extends Error {}

/** The groups whose state on this node must be replaced, each with the first reason, or with a more severe one. */
export class DamagedGroups extends Map<GroupId, Error> {
  constructor(private readonly onDamaged: (group: GroupId, error: Error) => void) {
    super();
  }

  report(group: GroupId, error: Error, isSevere = false): void {
    if (this.has(group) && !isSevere) return;
    this.set(group, error);
    this.onDamaged(group, error);
  }
}
