export { type Access, accessOf, bodyTooLarge, type CapabilityOperation, permittedWaitMs } from './access';
export { AuthModule } from './auth.module';
export { Authorizer } from './authorizer';
export { AccessStore, REVOCATION_KINDS, type RevocationTarget } from './access-store';
export { bearerToken, type Credentials } from './authenticator';
