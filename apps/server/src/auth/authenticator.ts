import type { Socket } from 'node:net';
import { Inject, Injectable, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import { StateError } from '#contracts';
import {
  type Issuer,
  IssuerKeys,
  narrowed,
  Pending,
  type TokenResult,
  TokenVerifier,
  UNKNOWN_KEY_LABEL,
  type VerifiedToken,
} from '#tokens';
import { type CapabilityKey, SERVER_CONFIG, type ServerConfig } from '../config';
import { LOGGER, type Logger } from '../logging';
import { ServerMetrics } from '../metrics';
import type { Capability } from './access';
import { AccessStore } from './access-store';
import { RateLimiter } from './rate-limiter';

const BEARER = /^Bearer +([^ ]+) *$/i;
/** Requests that wait for keys or documents. They need no valid token, and can outlive their connections. */
const WAITING_REQUESTS_MAX = 4_096;
const REVOKED = {
  jti: 'The token is revoked. Request a new one.',
  sub: 'All tokens of this subject are revoked. Contact the operator of the server.',
  kid: 'The key of the token is revoked. Request a token that is signed with another key.',
} as const;

class TokenRevoked extends StateError {
  constructor(
    kind: keyof typeof REVOKED,
    readonly capability: Capability,
  ) {
    super('token_revoked', REVOKED[kind]);
  }
}

/** The parts of a request that authenticate its client. */
export interface Credentials {
  readonly headers: { readonly authorization?: string };
  readonly socket: Pick<Socket, 'remoteAddress'>;
  /** Set once the token is verified, so that the audit log can name the actor of a denied request. */
  verified?: Capability;
  /** Whether the request has waited for a {@link Pending} result. */
  hasWaited?: true;
}

export const bearerToken = ({ headers }: Credentials): string | undefined =>
  BEARER.exec(headers.authorization ?? '')?.[1];

/** Turns the token of a request into a capability, by the current keys, roles and revocations. */
@Injectable()
export class Authenticator implements OnApplicationBootstrap, OnModuleDestroy {
  /** Called when tokens may have lost permissions. */
  onChange: () => void = () => undefined;
  private readonly verifier: TokenVerifier;
  private readonly issuers: readonly IssuerKeys[];
  private readonly failures: AuthFailures;
  /** Includes retired keys. */
  private readonly loadedKeyIds: Set<string>;
  private capabilities = new WeakMap<VerifiedToken, Capability>();
  private timers: readonly NodeJS.Timeout[] = [];
  private isOpen: boolean;
  private waiting = 0;
  private hasTriedToCatchUp = false;
  private catchingUp: Promise<void> | undefined;

  constructor(
    @Inject(SERVER_CONFIG) config: ServerConfig,
    @Inject(LOGGER) private readonly logger: Logger,
    private readonly metrics: ServerMetrics,
    private readonly store: AccessStore,
  ) {
    this.isOpen = config.isOpen;
    this.failures = new AuthFailures(config.authFailureLimitQps);
    this.loadedKeyIds = new Set(config.capabilityKeys.map(({ id }) => id));
    this.issuers = config.oidcIssuers.map((issuer) => this.keysOf(issuer));
    this.verifier = new TokenVerifier(
      config.capabilityKeys,
      (label, result) => metrics.tokenUsed(label, result),
      {
        expected: config,
        issuers: this.issuers,
        isKeyExpected: (id) => !this.loadedKeyIds.has(id) && store.isKeyAnnounced(id),
        checkRevocation: (token) => void this.capabilityOf(token),
        sealingSecret: (mayWait) => {
          const secret = store.sealingSecret();
          // Another node may have created it a moment ago.
          if (!secret && mayWait) throw new Pending(this.catchUp());
          return secret;
        },
      },
    );
    store.documents.onChange(() => this.changed());
  }

  /** Doesn't wait for the providers: a node starts without them. */
  onApplicationBootstrap(): void {
    this.timers = this.issuers.map((keys) => {
      void keys.refresh();
      return setInterval(() => void keys.refresh(), keys.issuer.refreshSeconds * 1_000).unref();
    });
  }

  onModuleDestroy(): void {
    for (const timer of this.timers) clearInterval(timer);
  }

  /** Replaces the keys of capability tokens. */
  useKeys(keys: readonly CapabilityKey[]): void {
    this.verifier.useKeys(keys);
    for (const { id } of keys) {
      // If this write fails, nodes without the key report it as unknown.
      if (!this.loadedKeyIds.has(id)) this.store.announceKey(id).catch(() => undefined);
      this.loadedKeyIds.add(id);
    }
    this.isOpen = false;
    this.changed();
  }

  /** Returns `undefined` on an open server. After {@link Pending}, call it again with the same credentials. */
  authenticate(credentials: Credentials, nowMs: number): Capability | undefined {
    if (this.isOpen) return undefined;
    // Tokens may have been revoked while this node was down. Without a leader, it continues with its own documents.
    if (!this.hasTriedToCatchUp && !this.store.documents.hasCaughtUp)
      throw this.counted(new Pending(this.catchUp()));
    try {
      return (credentials.verified = this.capabilityOf(this.verify(credentials, nowMs)));
    } catch (error) {
      if (error instanceof TokenRevoked) credentials.verified = error.capability;
      if (!(error instanceof Pending)) throw error;
      credentials.hasWaited = true;
      throw this.counted(error);
    }
  }

  /** Returns the current permissions of a token. Throws `token_revoked`. */
  capabilityOf(token: VerifiedToken): Capability {
    const known = this.capabilities.get(token);
    if (known) return known;
    const { id, subject, owner, expiresAtSeconds, maxBodyBytes, maxQps } = token;
    const grants = narrowed(
      [...token.grants, ...token.roles.flatMap((role) => this.store.grantsOf(role))],
      token.restrictions,
    );
    const capability = {
      token,
      id,
      subject,
      owner,
      expiresAtSeconds,
      maxBodyBytes,
      maxQps,
      grants,
      keyId: token.key.id,
      actor: subject ?? token.jti,
      operations: grants.length === 1 ? grants[0]!.operations : new Set<string>(),
    };
    const revoked = token.key.isRetired ? 'kid' : this.store.revocationOf(token)?.kind;
    if (revoked) throw new TokenRevoked(revoked, capability);
    this.capabilities.set(token, capability);
    return capability;
  }

  private verify(credentials: Credentials, nowMs: number): VerifiedToken {
    const token = bearerToken(credentials);
    if (token !== undefined && this.verifier.isVerified(token)) return this.verifier.verify(token, nowMs);
    const address = credentials.socket.remoteAddress;
    try {
      this.failures.checkAddress(address, nowMs);
    } catch (error) {
      this.metrics.tokenUsed(UNKNOWN_KEY_LABEL, 'rate_limited' satisfies TokenResult);
      throw error;
    }
    try {
      if (token !== undefined) return this.verifier.verify(token, nowMs, !credentials.hasWaited);
      throw this.unusable(credentials.headers.authorization);
    } catch (error) {
      if (!(error instanceof Pending)) this.failures.count(address, nowMs);
      throw error;
    }
  }

  private unusable(authorization: string | undefined): StateError {
    const problem: TokenResult = authorization === undefined ? 'missing' : 'malformed';
    this.metrics.tokenUsed(UNKNOWN_KEY_LABEL, problem);
    return new StateError(
      `token_${problem}`,
      `The Authorization header is ${problem}. Send: Authorization: Bearer <token>.`,
    );
  }

  private counted(pending: Pending): Error {
    if (this.waiting >= WAITING_REQUESTS_MAX)
      return new StateError(
        'overloaded',
        'Too many requests wait for the keys of their tokens. Retry later.',
        { retry_after: 1 },
      );
    this.waiting++;
    void pending.ready.then(() => this.waiting--);
    return pending;
  }

  private catchUp(): Promise<void> {
    const end = (): void => {
      this.hasTriedToCatchUp = true;
      this.catchingUp = undefined;
    };
    return (this.catchingUp ??= this.store.documents.refreshed().then(end, end));
  }

  private changed(): void {
    this.capabilities = new WeakMap();
    this.onChange();
  }

  private keysOf(issuer: Issuer): IssuerKeys {
    let before: IssuerKeys['current'] = [];
    let logged = '';
    const keys: IssuerKeys = new IssuerKeys(issuer, {
      stored: () => this.store.keysOf(issuer),
      fetched: (result) => {
        if (before.some(({ isRetired }) => isRetired)) this.changed();
        before = keys.current;
        this.metrics.issuerFetched(issuer.url, keys.isReachable);
        const hasFailed = result instanceof Error;
        // If this write fails, the next fetch repeats it.
        if (!hasFailed) this.store.storeKeys(issuer, result).catch(() => undefined);
        const fields = {
          issuer: issuer.url,
          key_ids: keys.current.map(({ id }) => id),
          reason: hasFailed ? result.message : undefined,
        };
        if (logged === JSON.stringify(fields)) return;
        logged = JSON.stringify(fields);
        if (hasFailed)
          this.logger.warn(
            fields,
            'cannot fetch the keys of an identity provider; accepting only the listed keys',
          );
        else this.logger.info(fields, 'keys of an identity provider loaded');
      },
    });
    return keys;
  }
}

/**
 * Counts rejected tokens per address. Past the limit, no further unverified token of that address is checked, so
 * guessing costs the server no signature check and does not flood the log. Tokens verified earlier continue to work.
 */
class AuthFailures {
  private readonly limiter = new RateLimiter();

  constructor(private readonly limitQps: number) {}

  /** Throws `rate_limited` while the address is over its limit. */
  checkAddress(address: string | undefined, nowMs: number): void {
    if (this.limitQps > 0) this.limiter.check(address ?? '', this.limitQps, nowMs);
  }

  count(address: string | undefined, nowMs: number): void {
    if (this.limitQps > 0) this.limiter.spend(address ?? '', this.limitQps, nowMs);
  }
}
