import { type CommandOutcome, StateError } from '#contracts';
import type { ProposeOutcome } from '#raft';

type Rejection = Extract<CommandOutcome, { kind: 'rejected' }>;

export function errorOf({ code, detail, extras }: Rejection): StateError {
  return new StateError(code, detail, extras);
}

/** Returns the outcome of a command or a read, or throws its rejection as an error. */
export function unlessRejected<Outcome extends { readonly kind: string }>(
  outcome: Outcome,
): Exclude<Outcome, { kind: 'rejected' }> {
  if (outcome.kind !== 'rejected') return outcome as Exclude<Outcome, { kind: 'rejected' }>;
  throw errorOf(outcome as Outcome & Rejection);
}

export function overloaded(): StateError {
  return new StateError(
    'overloaded',
    'Too many requests are waiting for this namespace; slow down and retry.',
    {
      retry_after: 1,
    },
  );
}

/** Committed writes wait for free space in the state, so no further writes are accepted. */
export function diskFull(): StateError {
  return new StateError('storage_full', 'The disk is full: only reads are served until there is space.', {
    retry_after: 1,
  });
}

/** `bytes` is the size of the command in the log, where numbers such as `1e20` are stored with all their digits. */
export function tooLarge(bytes: number, limitBytes: number): StateError {
  return new StateError(
    'payload_too_large',
    `The write takes ${bytes} bytes when stored, and the limit is ${limitBytes}; split it or shorten its numbers.`,
    { limit_bytes: limitBytes },
  );
}

/** Converts the core's reason for dropping a proposal into an error for the client. Nothing was written. */
export function dropped(reason: Extract<ProposeOutcome, { kind: 'dropped' }>['reason']): StateError {
  switch (reason) {
    case 'uncommittedFull':
      return overloaded();
    case 'confChangePending':
      return new StateError(
        'conflict',
        'Another membership change is under way; try again when it is done.',
        {
          retry_after: 1,
        },
      );
    case 'confChangeInvalid':
      return new StateError('invalid_request', 'The membership change is impossible in this configuration.');
    case 'notLeader':
    case 'notMember':
    case 'transferring':
      return noLeader();
  }
}

/** The group does not serve the namespace, or not yet, or accepts no writes of it now. Nothing was written. */
export function moved(): StateError {
  return new StateError('not_ready', 'The namespace is being moved; try again shortly.', {
    retry_after: 1,
    moved: true,
  });
}

/** Whether an error means that the request should be routed again. */
export function isMoved(error: unknown): boolean {
  return error instanceof StateError && error.extras.moved === true;
}

export function upgradePending(): StateError {
  return new StateError(
    'not_ready',
    'This request needs every node of the cluster to run this release. Finish the upgrade, then try again.',
    { retry_after: 5 },
  );
}

export function clockNotSet(): StateError {
  return new StateError(
    'not_ready',
    'Since this node started, no majority of the nodes has agreed on the time. Connect the nodes and correct their clocks, or write without a time to live.',
    { retry_after: 1 },
  );
}

export function noLeader(): StateError {
  return new StateError('no_leader', 'No leader is known for this namespace right now; try again shortly.', {
    retry_after: 1,
  });
}

/** The replica on this node can't stay current. `cause` is the text of its health. */
export function notCurrent(cause: string, code: 'not_ready' | 'no_leader' = 'not_ready'): StateError {
  return new StateError(code, `This node is not up to date (${cause}); use another one.`, {
    retry_after: 1,
    unhealthy: true,
  });
}

export function isNotCurrent(error: unknown): boolean {
  return error instanceof StateError && error.extras.unhealthy === true;
}

export function drainingError(): StateError {
  return new StateError('draining', 'This node is shutting down; use another one, or retry shortly.', {
    retry_after: 1,
  });
}
