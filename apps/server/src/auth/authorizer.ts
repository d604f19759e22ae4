import type { Socket } from 'node:net';
import { ADMIN_NAMESPACE, RESERVED_NAMESPACE_PREFIX, StateError } from '#contracts';
import type { NamespaceSettings } from '#replication';
import type { CapabilityKey, ServerConfig } from '../config';
import { checkNamespace } from '../http/identifiers';
import type { ServerMetrics } from '../metrics';
import { type Access, type Capability, type CapabilityOperation, grantsNamespace } from './access';
import { RateLimiter } from './rate-limiter';
import { type TokenResult, TokenVerifier, UNKNOWN_KEY_LABEL } from './token-verifier';

const BEARER = /^Bearer +([^ ]+) *$/i;
const MCP_OPERATIONS = ['GET', 'PUT', 'DELETE', 'WATCH'] as const;
const MCP_NAMESPACE = 'mcp';

/** The parts of a request that authenticate its client. */
export interface Credentials {
  readonly headers: { readonly authorization?: string };
  readonly socket: Pick<Socket, 'remoteAddress'>;
  /** Set once the token is verified, so that the audit log can name the actor of a denied request. */
  verified?: Capability | undefined;
}

/** Authorizes a request by its headers and path alone, so that no body is read in vain. */
export class Authorizer {
  private verifier: TokenVerifier;
  private isOpen: boolean;
  private readonly limiter = new RateLimiter();
  private readonly failures: AuthFailures;

  constructor(
    private readonly config: ServerConfig,
    private readonly metrics: ServerMetrics,
    /** Returns the settings of a namespace; a lookup in memory. */
    private readonly settingsOf: (ns: string) => NamespaceSettings | undefined,
  ) {
    this.verifier = this.verifierOf(config.capabilityKeys);
    this.isOpen = config.capabilityKeys.length === 0;
    this.failures = new AuthFailures(config.authFailureLimitQps);
    metrics.restrictLabels((ns) => settingsOf(ns)?.regions?.includes(config.region) ?? true);
  }

  /** Replaces all keys; `keys` must not be empty. */
  useKeys(keys: readonly CapabilityKey[]): void {
    if (keys.length === 0) throw new Error('cannot replace the keys of a server with an empty list');
    this.verifier = this.verifierOf(keys);
    this.isOpen = false;
  }

  /**
   * Authorizes a request to a namespace. Checks run in a documented order: token, its regions, namespace, operation,
   * region pin, rate limits.
   */
  authorize(operation: CapabilityOperation, nsParameter: string, credentials: Credentials): Access {
    const nowMs = Date.now();
    return this.admit(this.capabilityOf(credentials, nowMs), operation, nsParameter, nowMs);
  }

  /**
   * Authorizes a request to `/mcp`. Any operation on the namespace is enough, because each request of a tool is
   * authorized again.
   */
  authorizeMcp(nsParameter: string | undefined, credentials: Credentials): Access {
    const nowMs = Date.now();
    const capability = this.capabilityOf(credentials, nowMs);
    const operation = MCP_OPERATIONS.find((one) => capability?.operations.has(one)) ?? 'GET';
    return this.admit(capability, operation, nsParameter ?? mcpNamespaceOf(capability), nowMs);
  }

  private admit(
    capability: Capability | undefined,
    operation: CapabilityOperation,
    nsParameter: string,
    nowMs: number,
  ): Access {
    const ns = checkNamespace(nsParameter);
    const settings = this.checkAccess(capability, operation, ns);
    if (capability) this.limitToken(capability, ns, nowMs);
    this.limitNamespace(ns, settings, nowMs);
    const bodyLimitBytes = Math.min(this.bodyLimitBytes(capability), settings?.maxBytes ?? Infinity);
    return { ns, operation, capability, bodyLimitBytes, otherNamespaces: [] };
  }

  /** Authorizes a request that names its namespaces in its body. Each of them needs {@link authorizeNamespace}. */
  authorizeToken(operation: CapabilityOperation, credentials: Credentials): Access {
    const nowMs = Date.now();
    const capability = this.capabilityOf(credentials, nowMs);
    if (capability) {
      this.checkCapability(capability, operation);
      this.limitToken(capability, '', nowMs);
    }
    return {
      ns: '',
      operation,
      capability,
      bodyLimitBytes: this.bodyLimitBytes(capability),
      otherNamespaces: [],
    };
  }

  /** Authorizes a namespace in the body of a request that {@link authorizeToken} has accepted. */
  authorizeNamespace(ns: string, { operation, capability, otherNamespaces }: Access): void {
    if (!otherNamespaces.includes(ns)) otherNamespaces.push(ns);
    this.limitNamespace(ns, this.checkAccess(capability, operation, ns), Date.now());
  }

  /**
   * Authorizes a request to `/admin`: requires `ADMIN` on the reserved cluster namespace, granted by name and not by
   * `*`.
   */
  authorizeAdmin(credentials: Credentials): Access {
    const nowMs = Date.now();
    const capability = this.capabilityOf(credentials, nowMs);
    if (capability) {
      const named = capability.namespaces.filter(({ text }) => text.startsWith(RESERVED_NAMESPACE_PREFIX));
      this.checkCapability({ ...capability, namespaces: named }, 'ADMIN', ADMIN_NAMESPACE);
      this.limitToken(capability, ADMIN_NAMESPACE, nowMs);
    }
    return {
      ns: '',
      operation: 'ADMIN',
      capability,
      bodyLimitBytes: this.bodyLimitBytes(capability),
      otherNamespaces: [],
    };
  }

  /**
   * Applies the region pin to a namespace that an operator's request names in its body or query instead of its path.
   */
  checkRegionPin(ns: string, operation: CapabilityOperation): void {
    const regions = this.settingsOf(ns)?.regions;
    if (regions) this.checkPin(operation, regions);
  }

  private capabilityOf(credentials: Credentials, nowMs: number): Capability | undefined {
    return (credentials.verified = this.authenticate(credentials, nowMs));
  }

  private authenticate({ headers, socket }: Credentials, nowMs: number): Capability | undefined {
    if (this.isOpen) return undefined;
    const { authorization } = headers;
    const token = authorization === undefined ? undefined : BEARER.exec(authorization)?.[1];
    if (token !== undefined && this.verifier.isVerified(token)) return this.verifier.verify(token, nowMs);
    try {
      this.failures.checkAddress(socket.remoteAddress, nowMs);
    } catch (error) {
      this.metrics.tokenUsed(UNKNOWN_KEY_LABEL, 'rate_limited' satisfies TokenResult);
      throw error;
    }
    try {
      if (token !== undefined) return this.verifier.verify(token, nowMs);
      throw this.unusable(authorization);
    } catch (error) {
      this.failures.count(socket.remoteAddress, nowMs);
      throw error;
    }
  }

  private unusable(authorization: string | undefined): StateError {
    const isMissing = authorization === undefined;
    this.metrics.tokenUsed(UNKNOWN_KEY_LABEL, (isMissing ? 'missing' : 'malformed') satisfies TokenResult);
    return isMissing
      ? new StateError(
          'token_missing',
          'The Authorization header is missing. Send: Authorization: Bearer <token>.',
        )
      : new StateError(
          'token_malformed',
          'The Authorization header is malformed. Send: Authorization: Bearer <token>.',
        );
  }

  private verifierOf(keys: readonly CapabilityKey[]): TokenVerifier {
    return new TokenVerifier(keys, (keyId, result) => this.metrics.tokenUsed(keyId, result), this.config);
  }

  /** Returns the settings of the namespace. */
  private checkAccess(
    capability: Capability | undefined,
    operation: CapabilityOperation,
    ns: string,
  ): NamespaceSettings | undefined {
    if (ns.startsWith(RESERVED_NAMESPACE_PREFIX)) {
      throw new StateError(
        'namespace_denied',
        `Namespaces that start with ${RESERVED_NAMESPACE_PREFIX} are reserved. Use another name.`,
      );
    }
    if (capability) this.checkCapability(capability, operation, ns);
    const settings = this.settingsOf(ns);
    // Before the rate limits: a node outside the pinned regions must not keep counters of the namespace.
    if (settings?.regions) this.checkPin(operation, settings.regions);
    return settings;
  }

  private limitNamespace(ns: string, settings: NamespaceSettings | undefined, nowMs: number): void {
    const { rateLimitQps } = this.config;
    if (rateLimitQps > 0) this.limit(ns, `n:${ns}`, rateLimitQps, nowMs);
    if (settings?.maxQps !== undefined) this.limit(ns, `s:${ns}`, settings.maxQps, nowMs);
  }

  private checkCapability(capability: Capability, operation: CapabilityOperation, ns?: string): void {
    const { regions } = capability;
    const { region } = this.config;
    if (regions && !regions.includes(region)) {
      this.metrics.refusedByRegion(operation, 'token');
      throw new StateError(
        'region_not_allowed',
        'The token is not valid in the region of this node. Use a node in one of allowed_regions.',
        {
          region,
          allowed_regions: regions,
        },
      );
    }
    if (ns !== undefined && !grantsNamespace(capability, ns)) {
      throw new StateError(
        'namespace_denied',
        'The token does not grant this namespace. Use a token whose ns claim covers it.',
      );
    }
    if (!capability.operations.has(operation)) {
      throw new StateError(
        'operation_denied',
        `The token does not grant the operation ${operation}. Use a token whose ops claim contains it.`,
      );
    }
  }

  private checkPin(operation: CapabilityOperation, regions: readonly string[]): void {
    const { region } = this.config;
    if (regions.includes(region)) return;
    this.metrics.refusedByRegion(operation, 'pin');
    throw new StateError(
      'region_not_allowed',
      'The namespace is pinned to other regions. Use a node in one of allowed_regions.',
      {
        region,
        allowed_regions: regions,
      },
    );
  }

  private limitToken({ maxQps, owner }: Capability, ns: string, nowMs: number): void {
    if (maxQps !== undefined) this.limit(ns, `t:${owner}`, maxQps, nowMs);
  }

  private limit(ns: string, subject: string, qps: number, nowMs: number): void {
    try {
      this.limiter.take(subject, qps, nowMs);
    } catch (error) {
      this.metrics.rateLimited(ns);
      throw error;
    }
  }

  private bodyLimitBytes(capability: Capability | undefined): number {
    return Math.min(this.config.maxBodyBytes, capability?.maxBodyBytes ?? Infinity);
  }
}

/** The namespace of a request to `/mcp` that names none. */
function mcpNamespaceOf(capability: Capability | undefined): string {
  if (capability === undefined || grantsNamespace(capability, MCP_NAMESPACE)) return MCP_NAMESPACE;
  const [only, ...others] = capability.namespaces;
  if (only?.isPrefix === false && others.length === 0) return only.text;
  throw new StateError(
    'invalid_request',
    'The token grants several namespaces. Choose one with /mcp?ns=<namespace>.',
  );
}

/**
 * Counts rejected tokens per address. Past the limit, no further unverified token of that address is checked, so
 * guessing costs the server no HMAC and does not flood the log. Tokens verified earlier continue to work.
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
