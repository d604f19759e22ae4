export { capabilityPermissions, CLOCK_SKEW_SECONDS, type Claims } from './claims';
export { derived, digestOf, linksOf, type Permit, PERMIT_NAME, sealed, splitToken } from './derived';
export {
  type Grant,
  type GrantJson,
  grantError,
  grantJson,
  grantOf,
  isNamespacePattern,
  LIST_ENTRIES_MAX,
  narrowed,
  type Operation,
  OPERATIONS,
  reaches,
  ROLE_NAME,
} from './grants';
export { IssuerKeys, type StoredKeys } from './oidc/issuer-keys';
export { type Issuer, parseIssuers } from './oidc/issuers';
export { mappedPermissions, mappingNotes } from './oidc/mapping';
export { RecentMap } from './recent-map';
export { decodeSharedKey } from './signing-key';
export {
  checkTimes,
  type Decoded,
  decodeToken,
  Pending,
  type TokenResult,
  TokenVerifier,
  UNKNOWN_KEY_LABEL,
  type VerifiedToken,
} from './token-verifier';
