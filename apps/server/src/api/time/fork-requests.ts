import type { FastifyRequest } from 'fastify';
import type { ForkRequest, MergeRequest } from '#replication';
import { accessOf, type Authorizer } from '../../auth';
import { invalidField } from '../../http/errors';
import { fenceOf, refuseConditions } from '../requests/conditions';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import { momentOf } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { refuseParameters } from '../requests/validation';
import type { ForkDto, MergeDto } from './time.dto';

/** Parses a fork, and authorizes its target. */
export function forkRequest(body: ForkDto, request: FastifyRequest, authorizer: Authorizer): ForkRequest {
  const access = accessOf(request);
  const { ns, capability } = access;
  const { to } = body;
  const at = momentOf(body);
  refuseParameters(request);
  refuseConditions(
    request.headers,
    ['if-match', 'if-none-match', 'if-resource', 'if-fence'],
    'does not apply to a fork',
  );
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
export function mergeRequest(body: MergeDto, request: FastifyRequest, authorizer: Authorizer): MergeRequest {
  const access = accessOf(request);
  const { from } = body;
  const onConflict = body.on_conflict ?? 'fail';
  refuseParameters(request);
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
  request: FastifyRequest,
  authorizer: Authorizer,
  content: string,
): Pick<ForkRequest, 'ns' | 'client' | 'idempotency' | 'authorizeDeletion'> {
  const access = accessOf(request);
  return {
    ns: access.ns,
    client: access.capability?.owner ?? access.ns,
    idempotency: idempotencyKeyOf(request.headers, () => Buffer.from(content)),
    authorizeDeletion: (ns) => authorizer.authorizeNamespace(ns, { ...access, operation: 'DELETE' }),
  };
}
