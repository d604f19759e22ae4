const BADGES = {
  waiting: ['Waiting for input', 'badge dot warn'],
  failed: ['Failed', 'badge dot bad'],
  unfinished: ['Unfinished', 'badge dot'],
  queued: ['Queued', 'badge dot'],
  paused: ['Paused', 'badge dot'],
  running: ['Running', 'badge dot running'],
  stopping: ['Stopping', 'badge dot running'],
  stopped: ['Stopped', 'badge dot'],
  done: ['Done', 'badge dot good'],
  idle: ['Idle', 'badge'],
} as const;

export function StatusBadge({ status }: { status: keyof typeof BADGES }) {
  const [text, className] = BADGES[status];
  return <span className={className}>{text}</span>;
}
