import type { ReactNode } from 'react';
import type { ListedTrigger } from './triggers';

const BADGES = {
  active: ['Active', 'badge dot good'],
  paused: ['Paused', 'badge dot'],
  throttled: ['Throttled', 'badge dot warn'],
} as const;

const REASONS = {
  rate: 'Has reached its runs per hour',
  thread_full: 'Its thread is full',
  quota: 'A quota is used up',
};

/** The state of a trigger, and the limit for which its firing waits. */
export function TriggerState({ trigger: { state, reason } }: { trigger: ListedTrigger }): ReactNode {
  const [text, className] = BADGES[state];
  return (
    <>
      <span className={className}>{text}</span> {reason !== null && <small>{REASONS[reason]}</small>}
    </>
  );
}
