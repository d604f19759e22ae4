// A batch that sends runs is a command of runs. That has the operations on objects first, and then the sends.
import {
  type ErrorExtras,
  LIMITS,
  type OperationResult,
  RUN_IDS,
  StateError,
  stringifyExactJson,
} from '#contracts';
import { StoredRun } from '#state-machine';
import { invalidField } from '../../http/errors';
import type { ApiReply, ApiRequest } from '../../pipeline';
import { fenceOf } from '../requests/conditions';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import { provenanceOf } from '../requests/provenance';
import { runJson } from '../runs/run.view';
import type { Done, EngineWrites } from '../writes/engine-writes';
import { grantedOperations, rejectionOf, visibleResults } from '../writes/permissions';
import { type BatchOperation, isOfObject } from './read-batch';

const OPERATION_INDEX = /^ops\[(\d+)\]/;

/** Returns the results in the order of the request. That of a send is its run. */
export async function writeWithSends(
  writes: EngineWrites,
  request: ApiRequest,
  reply: ApiReply,
  requested: readonly BatchOperation[],
): Promise<Done> {
  const { access, headers, body } = request;
  refuseUnsupported(request, requested);
  const named = requested.filter(isOfObject).map((operation) => writes.withId(operation));
  const operations = grantedOperations(access, named);
  const sends = requested.flatMap((operation) => (isOfObject(operation) ? [] : operation));
  const done = await writes
    .commit(request, reply, {
      kind: 'runs',
      ns: access.ns,
      action: { type: 'batch', operations, sends, fence: fenceOf(headers) },
      idempotency: idempotencyKeyOf(headers, () => Buffer.from(stringifyExactJson(['batch', body]))),
      provenance: provenanceOf(request),
    })
    .catch((error: unknown) => {
      if (!(error instanceof StateError)) throw error;
      const { code, message: detail, extras } = error;
      const refusal = rejectionOf({ kind: 'rejected', code, detail, extras }, named, operations, access.ns);
      throw refusal.code === code ? withIndexOfRequest(error, requested) : refusal;
    });
  const ofObjects = [
    ...visibleResults(access, { ...done, results: done.results.slice(0, operations.length) }),
  ];
  const ofSends = done.results.slice(operations.length).map((result): OperationResult => {
    const run = result.kind === 'object' ? StoredRun.parse(result.json) : undefined;
    if (!run) throw new Error('the engine returned no run');
    return { kind: 'object', json: Buffer.from(runJson(run, access)) };
  });
  const results = requested.flatMap(
    (operation) => (isOfObject(operation) ? ofObjects : ofSends).shift() ?? [],
  );
  return { ...done, results };
}

function refuseUnsupported({ sharing }: ApiRequest, requested: readonly BatchOperation[]): void {
  if (sharing) throw invalidField('ops', 'a batch that sends a run needs a request of its own');
  if (requested.length - requested.filter(isOfObject).length > LIMITS.batchSends)
    throw invalidField('ops', `must have at most ${LIMITS.batchSends} sends`);
  const ofRuns = requested.findIndex(
    (operation) => isOfObject(operation) && operation.id.startsWith(RUN_IDS.all),
  );
  if (ofRuns >= 0)
    throw invalidField(`ops[${ofRuns}].id`, `must not begin with ${RUN_IDS.all} in a batch that sends a run`);
}

/** The state machine numbers only the operations on objects. */
function withIndexOfRequest(error: StateError, requested: readonly BatchOperation[]): StateError {
  if (!OPERATION_INDEX.test(error.message)) return error;
  const indexes = requested.flatMap((operation, at) => (isOfObject(operation) ? at : []));
  const renumbered = (text: string): string =>
    text.replace(OPERATION_INDEX, (_, at: string) => `ops[${indexes[Number(at)] ?? at}]`);
  const errors: ErrorExtras['errors'] = error.extras.errors?.map(({ field, reason }) => ({
    field: renumbered(field),
    reason,
  }));
  return new StateError(error.code, renumbered(error.message), { ...error.extras, errors });
}
