import { type CallOutcome, type CommitSeq, type OperationResult, StateError } from '#contracts';
import type { Access } from '../../auth';
import { problemOf, retryAfterOf } from '../../http/errors';
import { batchJson } from '../responses/responses';
import { appendResponse, refusalHeaders } from '../streams/stream-responses';
import { rejectionOf, versionsOnly, visibleResults } from '../writes/permissions';
import type { CallResponse } from './call-frames';
import type { CallHead, ReadWrite } from './read-call';

/** The response to a call, with the fields that metrics and the audit log need. */
export interface CallEnd extends CallResponse {
  /** Absent if the call did not run. */
  readonly status?: number;
  readonly code?: StateError['code'];
}

export const ALONE: CallEnd = { head: '{"alone":true}' };

export function succeeded(status: number, position: CommitSeq, body?: Uint8Array): CallEnd {
  return { status, head: `{"status":${status},"commit_seq":${position}}`, body };
}

export function failed(error: StateError, requestId: string, own?: Record<string, string>): CallEnd {
  const { status, json } = problemOf(error, requestId);
  const retryAfter = retryAfterOf(error);
  const headers = retryAfter === undefined ? own : { ...own, 'retry-after': retryAfter };
  return { status, code: error.code, head: JSON.stringify({ status, headers }), body: Buffer.from(json) };
}

/** Returns the response that the ordinary route of a write gives for an outcome. */
export function endOfWrite(
  { op, minimal }: CallHead,
  { call, requested }: ReadWrite,
  outcome: CallOutcome,
  { access, requestId }: { readonly access: Access; readonly requestId: string },
): CallEnd {
  if (outcome.kind === 'skipped') return ALONE;
  if (outcome.kind === 'rejected')
    return failed(
      rejectionOf(outcome, requested, call.kind === 'write' ? call.operations : [], access.ns),
      requestId,
    );
  const { commitSeq } = outcome;
  if (call.kind === 'append') {
    const [result] = outcome.results;
    if (result?.kind === 'refused')
      return failed(
        new StateError(result.code, result.detail, result.extras),
        requestId,
        refusalHeaders(result),
      );
    if (result?.kind !== 'stream') throw new Error('the engine returned no result for an append');
    const response = appendResponse(call.operation, result);
    return { status: response.status, head: JSON.stringify(response) };
  }
  if (op === 'delete') return succeeded(204, commitSeq);
  const results = minimal ? versionsOnly(access.ns, outcome) : visibleResults(access, outcome);
  if (op === 'batch') return succeeded(200, commitSeq, batchJson(requested, { commitSeq, results }));
  return succeeded(200, commitSeq, objectOf(results[0]));
}

function objectOf(result: OperationResult | undefined): Uint8Array {
  if (result?.kind === 'object') return result.json;
  throw new Error('the engine returned no object for a call');
}
