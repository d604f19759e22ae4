import { type Claims, malformed } from '../claims';
import { isObject } from '../grants';

/** Claims in which providers name the kind of a token, such as `typ` at Keycloak and `token_use` at Amazon Cognito. */
const KIND_CLAIMS = ['typ', 'token_use', 'token_type', 'tokenType', 'tokenName'];
const OTHER_KIND = /^(id|refresh|offline|logout)(?:[-_]?token)?$/i;
/** OpenID Connect Back-Channel Logout 1.0, section 2.4. */
const LOGOUT_EVENT = 'http://schemas.openid.net/event/backchannel-logout';

/**
 * Rejects a token that declares itself as another kind than an access token (RFC 8725, section 3.12). Claims such as
 * `nonce` and `at_hash` declare nothing: some providers issue only ID tokens, and some put them into access tokens.
 */
export function checkKind(claims: Claims, acceptsIdTokens: boolean): void {
  for (const name of KIND_CLAIMS) {
    const value = claims[name];
    const kind = typeof value === 'string' ? OTHER_KIND.exec(value)?.[1]?.toLowerCase() : undefined;
    if (kind !== undefined && !(kind === 'id' && acceptsIdTokens))
      throw malformed(
        `its claim ${name} is ${String(value)}, so it is not an access token; send the access token`,
      );
  }
  const { events } = claims;
  if (isObject(events) && LOGOUT_EVENT in events)
    throw malformed('its claim events marks it as a logout token; send the access token');
}
