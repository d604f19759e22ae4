import type { Status } from './decoder';

const BADGES = {
  waiting: ['Waiting for input', 'badge dot warn'],
  failed: ['Failed', 'badge dot bad'],
  unfinished: ['Unfinished', 'badge dot'],
  idle: ['Idle', 'badge'],
} as const;

export function StatusBadge({ status }: { status: Status }) {
  const [text, className] = BADGES[status];
  return <span className={className}>{text}</span>;
}
