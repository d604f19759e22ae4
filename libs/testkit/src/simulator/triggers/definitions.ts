// The namespace, the triggers and the objects of a simulation with messages and triggers.
import type { PutTrigger, TriggerDefinition } from '#contracts';
import type { Step } from '../run-rules';

export const ORIGIN = 'agent://wakes';
export const CHATS = ['chat-a', 'chat-b'];
export const TICKET_PREFIX = 'tickets/';
export const INTERVAL_MS = 500;

export interface Ticket {
  readonly status: 'open' | 'closed';
  readonly isUrgent: boolean;
  /** No other write has it, so a put that repeats it is that of a rewind. */
  readonly serial: number;
}

const STORES: readonly Step[] = [['once', 's0']];
const TAKES: readonly Step[] = [['take', 's0']];

export const TRIGGERS = {
  open: { changes: { prefix: TICKET_PREFIX, where: { '$.status': 'open' } }, input: STORES },
  /** Its runs share a thread with messages. */
  urgent: { changes: { type: 'ticket', where: { '$.isUrgent': true } }, thread: CHATS[0], input: TAKES },
  schedule: { every_seconds: INTERVAL_MS / 1_000, input: STORES },
} satisfies Record<string, TriggerDefinition>;

export type TriggerId = keyof typeof TRIGGERS;
export const TRIGGER_IDS = Object.keys(TRIGGERS) as TriggerId[];

export function filtersMatching({ status, isUrgent }: Ticket): readonly TriggerId[] {
  return TRIGGER_IDS.filter((id) => (id === 'open' && status === 'open') || (id === 'urgent' && isUrgent));
}

export function putTrigger(id: TriggerId, runsPerHour?: number): PutTrigger {
  const definition = { ...TRIGGERS[id], retention_seconds: 1e9, max_runs_per_hour: runsPerHour };
  return { type: 'put_trigger', id, definitionJson: JSON.stringify(definition), isPaused: false };
}
