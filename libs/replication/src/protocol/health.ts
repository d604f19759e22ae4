/** The causes for which a replica is not healthy, each with its text for operators. The first one that applies counts. */
export const HEALTH_CAUSES = {
  stalled: 'an entry cannot be applied',
  disk_full: 'disk full: no entries are applied',
  disk_hung: 'the disk does not respond',
  disk_slow: 'the disk is much slower than those of the other voters',
  cut_off: 'cut off from the leader',
  no_leader: 'no leader known',
  behind: 'applies entries much later than the other voters',
  disk_nearly_full: 'disk nearly full: writes are refused',
  starting: 'catching up since the start',
} as const;

/** The one judgement of a replica. The names are part of the protocol (see FORMAT.md) and of the API. */
export type Health = 'ok' | keyof typeof HEALTH_CAUSES;

/** A node of a later release may report a cause that has no text here. */
export function describeHealth(health: Health): string {
  return (HEALTH_CAUSES as Partial<Record<Health, string>>)[health] ?? health;
}

/** Whether a replica applies no entries, so that any other voter is a better leader. */
export function appliesNothing(health: Health): boolean {
  return health === 'stalled' || health === 'disk_full';
}

/** Whether the disk can't keep up with a leader's writes. */
export function hasDiskFault(health: Health): boolean {
  return health === 'disk_full' || health === 'disk_hung' || health === 'disk_slow';
}
