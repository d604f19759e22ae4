// The timeline of a run as a table; see docs/reference/run-timelines.md.
import type { RunTimelineItem } from '#client';
import { shortened } from '../cluster/table';

export const TIMELINE_HEAD = ['START', 'DURATION', 'TYPE', 'NAME', 'DETAILS'];

const REASONS: Readonly<Record<string, string>> = {
  no_worker: 'no free worker',
  thread_busy: 'an earlier run of its thread',
  limit: 'max_running of its namespace',
  delay: 'delayed start',
};
const UNITS = [
  { name: 'd', ms: 86_400_000 },
  { name: 'h', ms: 3_600_000 },
  { name: 'min', ms: 60_000 },
  { name: 's', ms: 1_000 },
];

export function durationText(ms: number): string {
  const unit = UNITS.find((candidate) => ms >= candidate.ms);
  return unit ? `${(ms / unit.ms).toFixed(1)} ${unit.name}` : `${Math.max(0, ms)} ms`;
}

/** `causeOf` returns the line of an error that explains it. */
export function timelineRows(
  items: readonly RunTimelineItem[],
  causeOf: (error: string) => string,
): string[][] {
  const originMs = Date.parse(items[0]?.start ?? '');
  return items.flatMap((item) => {
    const { type, name, start, end, error, reason, run, messages, coarse } = item;
    const details = [
      reason && (REASONS[reason] ?? reason),
      coarse && 'not recorded in detail',
      run && `run ${run}`,
      messages?.length && `took ${messages.join(', ')}`,
      typeof error === 'string' && `error: ${causeOf(error)}`,
    ];
    const row = [
      `+${durationText(Date.parse(start) - originMs)}`,
      end === null ? 'open' : durationText(Date.parse(end) - Date.parse(start)),
      type,
      name ?? '',
      shortened(details.filter(Boolean).join('; '), 160),
    ];
    return item.followsGap ? [['…', '', '', '', 'items were left out (size limit)'], row] : [row];
  });
}
