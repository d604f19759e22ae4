import type { FastifyReply } from 'fastify';
import { ADMIN_NAMESPACE, type NamespacePattern, RESERVED_NAMESPACE_PREFIX, StateError } from '#contracts';
import type { NamespaceSettings } from '#replication';
import { type Grant, reaches } from '#tokens';
import type { ServerConfig } from '../config';
import { writableOf } from '../http/http2';
import { checkNamespace } from '../http/identifiers';
import type { ServerMetrics } from '../metrics';
import { type Access, accessOf, type Capability, type CapabilityOperation } from './access';
import type { Authenticator, Credentials } from './authenticator';
import { RateLimiter } from './rate-limiter';

const MCP_OPERATIONS = ['GET', 'PUT', 'DELETE', 'WATCH'] as const;
const CALL_OPERATIONS = ['PUT', 'DELETE', 'GET'] as const;
const MCP_NAMESPACE = 'mcp';

/** The permissions that an open response depends on. Defaults: the operation and the namespace of its request. */
interface Needs {
  readonly operations?: readonly CapabilityOperation[];
  readonly namespaces?: readonly string[];
}

/**
 * Authorizes a request by its headers and path alone, so that no body is read in vain. Methods that take credentials can
 * throw `Pending`; see {@link Authenticator.authenticate}.
 */
export class Authorizer {
  private readonly limiter = new RateLimiter();
  /** For each open response, a function that authorizes it again. */
  private readonly rechecks = new Set<() => void>();
  private nextRecheck: NodeJS.Immediate | undefined;

  constructor(
    private readonly config: ServerConfig,
    private readonly metrics: ServerMetrics,
    /** Returns the settings of a namespace; a lookup in memory. */
    private readonly settingsOf: (ns: string) => NamespaceSettings | undefined,
    private readonly authenticator: Authenticator,
  ) {
    metrics.restrictLabels((ns) => settingsOf(ns)?.regions?.includes(config.region) ?? true);
    authenticator.onChange = () => {
      this.nextRecheck ??= setImmediate(() => {
        this.nextRecheck = undefined;
        for (const recheck of this.rechecks) recheck();
      });
    };
  }

  /**
   * Authorizes a request to a namespace. Checks run in a documented order: token, its regions, namespace, operation,
   * region pin, rate limits.
   */
  authorize(operation: CapabilityOperation, nsParameter: string, credentials: Credentials): Access {
    const nowMs = Date.now();
    return this.admit(this.authenticator.authenticate(credentials, nowMs), operation, nsParameter, nowMs);
  }

  /**
   * Authorizes a request to `/mcp`. Any operation on the namespace is enough, because each request of a tool is
   * authorized again.
   */
  authorizeMcp(nsParameter: string | undefined, credentials: Credentials): Access {
    const nowMs = Date.now();
    const capability = this.authenticator.authenticate(credentials, nowMs);
    const ns = nsParameter ?? mcpNamespaceOf(capability);
    const granted = this.within(capability, ns)?.operations;
    const operation = MCP_OPERATIONS.find((one) => granted?.has(one)) ?? 'GET';
    return this.admit(capability, operation, ns, nowMs);
  }

  /** Authorizes a shared request, for which one operation is enough. Each call needs {@link authorizeCall}. */
  authorizeCalls(nsParameter: string, credentials: Credentials): Access {
    const nowMs = Date.now();
    const capability = this.authenticator.authenticate(credentials, nowMs);
    const granted = this.within(capability, nsParameter)?.operations;
    const operation = CALL_OPERATIONS.find((one) => granted?.has(one)) ?? 'PUT';
    return this.admit(capability, operation, nsParameter, nowMs);
  }

  authorizeCall({ capability, ns }: Access, operation: CapabilityOperation): void {
    if (capability) this.checkCapability(capability, operation, ns);
  }

  /** Counts a call of a shared request for the rate limits, like a request of its own. */
  limitCall({ capability, ns }: Access): void {
    const nowMs = Date.now();
    if (capability) this.limitToken(capability, ns, nowMs);
    this.limitNamespace(ns, this.settingsOf(ns), nowMs);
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
    return { ns, operation, capability: this.within(capability, ns), bodyLimitBytes, otherNamespaces: [] };
  }

  /** Authorizes a request that names its namespaces in its body. Each of them needs {@link authorizeNamespace}. */
  authorizeToken(operation: CapabilityOperation, credentials: Credentials): Access {
    const nowMs = Date.now();
    const capability = this.authenticator.authenticate(credentials, nowMs);
    if (capability) {
      this.checkCapability(capability, operation);
      this.limitToken(capability, '', nowMs);
    }
    return this.withoutNamespace(operation, capability);
  }

  /** Authorizes a request about the token itself, which needs no permission. */
  authorizeAnyToken(credentials: Credentials): Access {
    const nowMs = Date.now();
    const capability = this.authenticator.authenticate(credentials, nowMs);
    if (capability) this.limitToken(capability, '', nowMs);
    return this.withoutNamespace('GET', capability);
  }

  /** Authorizes a namespace in the body of a request that {@link authorizeToken} has accepted. */
  authorizeNamespace(ns: string, { operation, capability, otherNamespaces }: Access): void {
    otherNamespaces.push({ ns, operation });
    this.limitNamespace(ns, this.checkAccess(capability, operation, ns), Date.now());
  }

  /**
   * Authorizes a request to `/admin`: requires `ADMIN` on the reserved cluster namespace, granted by name and not by
   * `*`.
   */
  authorizeAdmin(credentials: Credentials): Access {
    const nowMs = Date.now();
    const capability = this.authenticator.authenticate(credentials, nowMs);
    if (capability) {
      this.checkCapability(capability, 'ADMIN', ADMIN_NAMESPACE);
      this.limitToken(capability, ADMIN_NAMESPACE, nowMs);
    }
    return this.withoutNamespace('ADMIN', capability);
  }

  /**
   * Applies the region pin to a namespace that an operator's request names in its body or query instead of its path.
   */
  checkRegionPin(ns: string, operation: CapabilityOperation): void {
    const regions = this.settingsOf(ns)?.regions;
    if (regions) this.checkPin(operation, regions);
  }

  /** Returns the namespaces on which the token of a request has the request's operation. */
  grantedNamespaces({ capability, operation }: Access): readonly NamespacePattern[] {
    if (!capability) return [{ text: '', isPrefix: true }];
    return capability.grants.flatMap((grant) =>
      this.isLocal(grant) && grant.operations.has(operation) ? grant.namespaces : [],
    );
  }

  /**
   * Returns a signal for a response that stays open. It is aborted, with the error as its reason, when the token is
   * revoked or loses a needed permission. Throws that error if this has happened since the request was authorized.
   */
  whileAuthorized({ request, raw }: FastifyReply, needs: Needs = {}): AbortSignal {
    const { capability, operation, ns } = accessOf(request);
    const { operations = [operation], namespaces = [operation === 'ADMIN' ? ADMIN_NAMESPACE : ns] } = needs;
    const lost = new AbortController();
    if (!capability || writableOf(raw).destroyed) return lost.signal;
    const recheck = (): void => {
      try {
        const current = this.authenticator.capabilityOf(capability.token);
        for (const name of namespaces) for (const one of operations) this.checkCapability(current, one, name);
      } catch (error) {
        this.rechecks.delete(recheck);
        lost.abort(error);
      }
    };
    this.rechecks.add(recheck);
    raw.once('close', () => this.rechecks.delete(recheck));
    recheck();
    lost.signal.throwIfAborted();
    return lost.signal;
  }

  private withoutNamespace(operation: CapabilityOperation, capability: Capability | undefined): Access {
    return {
      ns: '',
      operation,
      capability,
      bodyLimitBytes: this.bodyLimitBytes(capability),
      otherNamespaces: [],
    };
  }

  /** Returns the capability with its operations on one namespace. */
  private within(capability: Capability | undefined, ns: string): Capability | undefined {
    if (!capability || capability.grants.length === 1) return capability;
    const operations = new Set<string>();
    for (const grant of capability.grants)
      if (this.isLocal(grant) && reaches(grant, ns)) for (const one of grant.operations) operations.add(one);
    return { ...capability, operations };
  }

  private isLocal({ regions }: Grant): boolean {
    return regions?.includes(this.config.region) ?? true;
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
        `The operation ${operation} is denied on ${ns}, because namespaces that start with ${RESERVED_NAMESPACE_PREFIX} are reserved. Use another name.`,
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

  private checkCapability({ grants }: Capability, operation: CapabilityOperation, ns?: string): void {
    const hasNamespace = (grant: Grant): boolean => ns === undefined || reaches(grant, ns);
    const matching = grants.filter((grant) => grant.operations.has(operation) && hasNamespace(grant));
    if (matching.some((grant) => this.isLocal(grant))) return;
    const relevant = matching.length > 0 ? matching : grants;
    if (relevant.length > 0 && !relevant.some((grant) => this.isLocal(grant))) {
      this.metrics.refusedByRegion(operation, 'token');
      throw new StateError(
        'region_not_allowed',
        'The token is not valid in the region of this node. Use a node in one of allowed_regions.',
        {
          region: this.config.region,
          allowed_regions: [...new Set(relevant.flatMap(({ regions = [] }) => regions))],
        },
      );
    }
    throw ns === undefined || grants.some(hasNamespace)
      ? new StateError(
          'operation_denied',
          `The token does not grant the operation ${operation} on ${ns === undefined ? 'any namespace' : `the namespace ${ns}`}. Use a token whose ops claim or role contains it.`,
        )
      : new StateError(
          'namespace_denied',
          `The token does not grant the namespace ${ns}, which the operation ${operation} needs. Use a token whose ns claim or role covers it.`,
        );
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
  if (capability === undefined || capability.grants.some((grant) => reaches(grant, MCP_NAMESPACE)))
    return MCP_NAMESPACE;
  const [only, ...others] = capability.grants.flatMap(({ namespaces }) => namespaces);
  if (only === undefined) return MCP_NAMESPACE;
  if (!only.isPrefix && others.every(({ text, isPrefix }) => text === only.text && !isPrefix))
    return only.text;
  throw new StateError(
    'invalid_request',
    'The token grants several namespaces. Choose one with /mcp?ns=<namespace>.',
  );
}
