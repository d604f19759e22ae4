export { type Access, bodyTooLarge, type CapabilityOperation, permittedWaitMs } from './access';
export { AuthModule } from './auth.module';
export { Authorizer, mcpNamespaceOf } from './authorizer';
export { AccessStore, REVOCATION_KINDS, type RevocationTarget } from './access-store';
export { bearerToken, type Credentials } from './authenticator';
export type { Needs } from './authorizer';
