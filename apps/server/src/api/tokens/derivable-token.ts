import { sealed, splitToken } from '#tokens';
import { type AccessStore, bearerToken } from '../../auth';
import type { HttpRequest } from '../../pipeline';

/** Returns the token of a request in a form from which others can be derived. */
export async function derivableToken({ raw, access }: HttpRequest, store: AccessStore): Promise<string> {
  const token = bearerToken(raw) ?? '';
  const verified = access.capability?.token;
  if (verified?.issuer === undefined || verified.ancestors.length > 0) return token;
  return sealed(splitToken(token), await store.ensureSealingSecret());
}
