import type { Applied, CommandOutcome, ErrorCode, ErrorExtras, ReadOutcome } from '#contracts';

const NO_CHANGES: Applied['changes'] = [];

/** The result of a rejected command. */
export function rejected(code: ErrorCode, detail: string, extras?: ErrorExtras): Applied {
  const outcome: CommandOutcome = { kind: 'rejected', code, detail, ...(extras ? { extras } : {}) };
  return { outcome, changes: NO_CHANGES };
}

/** Refuses a command that must not use or replace a history from which an erasure is removing versions. */
export function erasureInProgress(): Applied {
  return rejected('not_ready', 'an erasure is removing data of the namespace; try again shortly', {
    retry_after: 1,
  });
}

/** The result of a command that changed no object. */
export function unchanged(outcome: CommandOutcome): Applied {
  return { outcome, changes: NO_CHANGES };
}

export type RejectedRead = Extract<ReadOutcome, { kind: 'rejected' }>;

export function invalidField(field: string, reason: string): RejectedRead {
  const extras = { errors: [{ field, reason }] };
  return { kind: 'rejected', code: 'invalid_request', detail: `${field}: ${reason}`, extras };
}
