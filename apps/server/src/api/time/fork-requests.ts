import type { ForkRequest, MergeRequest } from '#replication';
import type { Authorizer } from '../../auth';
import { invalidField } from '../../http/errors';
import type { HttpRequest } from '../../pipeline';
import { ALL_CONDITIONS, fenceOf, refuseConditions } from '../requests/conditions';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import { momentOf } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import type { ForkDto, MergeDto } from './time.dto';

/** Parses a fork, and authorizes its target. */
export function forkRequest(request: HttpRequest<ForkDto>, authorizer: Authorizer): ForkRequest {
  const { access, body } = request;
  const { ns, capability } = access;
  const { to } = body;
  const at = momentOf(body);
  refuseConditions(request.headers, ALL_CONDITIONS, 'does not apply to a fork');
  if (to === ns) throw invalidField('to', 'must differ from the namespace in the path');
  authorizer.authorizeNamespace(to, { ...access, operation: 'PUT' });
  return {
    to,
    at,
    isReader: capability !== undefined && !capability.operations.has('PUT'),
    ...senderOf(request, authorizer, JSON.stringify([ns, at])),
  };
}

/** Parses a merge, and authorizes the reads of both namespaces. */
export function mergeRequest(request: HttpRequest<MergeDto>, authorizer: Authorizer): MergeRequest {
  const { access, body } = request;
  const { from } = body;
  const onConflict = body.on_conflict ?? 'fail';
  refuseConditions(request.headers, ['if-match', 'if-none-match'], 'does not apply to several objects');
  // Conflicts reveal objects of both namespaces.
  for (const ns of [from, access.ns]) authorizer.authorizeNamespace(ns, { ...access, operation: 'GET' });
  return {
    from,
    onConflict,
    bodyLimitBytes: access.bodyLimitBytes,
    ...senderOf(request, authorizer, `merge ${from} ${onConflict}`),
    fence: fenceOf(request.headers),
    provenance: provenanceOf(request),
  };
}

/** `content` describes the request for its idempotency record. */
function senderOf(
  request: HttpRequest,
  authorizer: Authorizer,
  content: string,
): Pick<ForkRequest, 'ns' | 'client' | 'idempotency' | 'authorizeDeletion' | 'authorizeRuns'> {
  const access = request.access;
  return {
    ns: access.ns,
    client: access.capability?.owner ?? access.ns,
    idempotency: idempotencyKeyOf(request.headers, () => Buffer.from(content)),
    authorizeDeletion: (ns) => authorizer.authorizeNamespace(ns, { ...access, operation: 'DELETE' }),
    authorizeRuns: (ns) => authorizer.authorizeRunsWrite({ ...access, ns }),
  };
}
