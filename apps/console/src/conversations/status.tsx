const BADGES = {
  waiting: ['Waiting for input', 'badge dot warn'],
  failed: ['Failed', 'badge dot bad'],
  retried: ['Retried', 'badge dot'],
  unfinished: ['Unfinished', 'badge dot'],
  queued: ['Queued', 'badge dot'],
  delayed: ['Delayed', 'badge dot'],
  sleeping: ['Sleeping', 'badge dot'],
  calling: ['Waiting for children', 'badge dot'],
  receiving: ['Waiting for a message', 'badge dot'],
  running: ['Running', 'badge dot running'],
  stopping: ['Stopping', 'badge dot running'],
  stopped: ['Stopped', 'badge dot'],
  done: ['Done', 'badge dot good'],
  taken: ['Taken', 'badge dot good'],
  idle: ['Idle', 'badge'],
} as const;

export function StatusBadge({ status }: { status: keyof typeof BADGES }) {
  const [text, className] = BADGES[status];
  return <span className={className}>{text}</span>;
}
