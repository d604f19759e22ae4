import { isDeepStrictEqual } from 'node:util';
import {
  ADMIN_NAMESPACE,
  LIMITS,
  type NamespacePattern,
  RESERVED_NAMESPACE_PREFIX,
  RUN_IDS,
  StateError,
} from '#contracts';
import type { NamespaceSettings } from '#replication';
import { type Grant, narrowed, reaches } from '#tokens';
import type { ServerConfig } from '../config';
import { checkNamespace } from '../http/identifiers';
import type { ServerMetrics } from '../metrics';
import { type Access, type Capability, type CapabilityOperation } from './access';
import type { Authenticator, Credentials } from './authenticator';
import { RateLimiter } from './rate-limiter';

/** A request whose response is not complete yet. */
interface OpenRequest {
  readonly access: Access;
  readonly bodySource: { readonly isDisconnected: boolean; whenDropped(callback: () => void): void };
}

const MCP_NAMESPACE = 'mcp';

/** The permissions that an open response depends on. Defaults: the operation and the namespace of its request. */
export interface Needs {
  readonly operations?: readonly CapabilityOperation[];
  readonly namespaces?: readonly string[];
  /** Whether it may change the objects of runs directly; see {@link Authorizer.authorizeRunsWrite}. */
  readonly writesRuns?: boolean;
  /** Instead of `namespaces`: the result of {@link Authorizer.namespacesOf}. Any change of it ends the response. */
  readonly patterns?: readonly NamespacePattern[];
}

/** The checks of tokens, region pins and rate limits. The stages of the pipeline call them in that order. */
export class Authorizer {
  private readonly limiter = new RateLimiter();
  /** For each open response, a function that authorizes it again. */
  private readonly rechecks = new Set<() => void>();
  /** Those of them that also depend on the settings of a namespace. */
  private readonly settingsRechecks = new Set<() => void>();
  private nextRecheck: NodeJS.Immediate | undefined;

  constructor(
    private readonly config: ServerConfig,
    private readonly metrics: ServerMetrics,
    /** Returns the settings of a namespace; a lookup in memory. */
    private readonly settingsOf: (ns: string) => NamespaceSettings | undefined,
    private readonly servingRegions: (ns: string) => readonly string[] | undefined,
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

  /** Called while the log is applied, so the responses end afterwards. */
  settingsChanged(): void {
    if (this.settingsRechecks.size === 0) return;
    setImmediate(() => {
      for (const recheck of this.settingsRechecks) recheck();
    });
  }

  /** Can throw `Pending`; see {@link Authenticator.authenticate}. */
  authenticate(credentials: Credentials): Capability | undefined {
    return this.authenticator.authenticate(credentials, Date.now());
  }

  /**
   * Checks that a token grants one of the operations. Without `ns`, any namespace will do, and each one that the request
   * names later needs {@link authorizeNamespace}. `ADMIN` applies to the reserved namespace of the cluster, which a
   * token must grant by name and not by `*`.
   */
  authorize(
    token: Capability | undefined,
    operations: readonly CapabilityOperation[],
    ns: string | undefined,
    actor?: string,
  ): Access {
    const subject = (token ? (token.actor ?? token.owner) : actor)?.slice(0, LIMITS.actorCharacters);
    const first = operations[0];
    const limitBytes = Math.min(this.config.maxBodyBytes, token?.maxBodyBytes ?? Infinity);
    if (ns === undefined || first === undefined || first === 'ADMIN') {
      if (token && first) this.checkCapability(token, first, first === 'ADMIN' ? ADMIN_NAMESPACE : undefined);
      return {
        ns: '',
        subject,
        operation: first ?? 'GET',
        capability: token,
        bodyLimitBytes: limitBytes,
        otherNamespaces: [],
      };
    }
    const capability = this.within(token, checkNamespace(ns));
    const operation = (capability && operations.find((one) => capability.operations.has(one))) ?? first;
    this.checkPermission(token, operation, ns);
    const bodyLimitBytes = Math.min(limitBytes, this.settingsOf(ns)?.maxBytes ?? Infinity);
    return { ns, subject, operation, capability, bodyLimitBytes, otherNamespaces: [] };
  }

  checkRegionPin(ns: string, operation: CapabilityOperation): void {
    const { region } = this.config;
    const regions = this.servingRegions(ns);
    if (!regions || regions.includes(region)) return;
    this.metrics.refusedByRegion(operation, 'pin');
    throw new StateError(
      'region_not_allowed',
      'The namespace is pinned to other regions. Use a node in one of allowed_regions.',
      { region, allowed_regions: regions },
    );
  }

  /** Counts a request for the rate limits of its token and its namespace. */
  limit({ capability, operation, ns }: Access): void {
    if (capability?.maxQps !== undefined)
      this.take(operation === 'ADMIN' ? ADMIN_NAMESPACE : ns, `t:${capability.owner}`, capability.maxQps);
    if (ns !== '') this.limitNamespace(ns);
  }

  /** Counts a pool's turn for the rate limits of a namespace. Returns the runs that it may start: one second's worth. */
  allowanceOf(ns: string): number {
    try {
      this.limitNamespace(ns);
      return Math.min(this.config.rateLimitQps || Infinity, this.settingsOf(ns)?.maxQps ?? Infinity);
    } catch (error) {
      if (error instanceof StateError && error.code === 'rate_limited') return 0;
      throw error;
    }
  }

  /**
   * Counts a read by pattern for the rate limits and the audit log of the namespaces that it has found, or that its token
   * names. A read of several has the lowest of their limits, but a count of its own, so that no tenant can block an operator.
   */
  countFound(access: Access, patterns: readonly NamespacePattern[], found: Iterable<string>): void {
    if (!access.pattern) return;
    const names = new Set([...found, ...patterns.flatMap(({ text, isPrefix }) => (isPrefix ? [] : text))]);
    let lowest: { readonly ns: string; readonly qps: number } | undefined;
    for (const ns of names)
      for (const { qps } of this.limitsOf(ns)) if (qps < (lowest?.qps ?? Infinity)) lowest = { ns, qps };
    if (lowest && names.size === 1) this.limitNamespace(lowest.ns);
    else if (lowest) this.take(lowest.ns, `p:${access.capability?.owner ?? ''}`, lowest.qps);
    for (const ns of names) access.otherNamespaces.push({ ns, operation: access.operation });
  }

  /** Applies all checks to a further namespace, which a request names in its body or query. */
  authorizeNamespace(ns: string, { ns: ownNs, operation, capability, otherNamespaces }: Access): void {
    otherNamespaces.push({ ns, operation });
    this.checkPermission(capability, operation, ns);
    this.checkRegionPin(ns, operation);
    // The request has already counted for its own namespace.
    if (ns !== ownNs) this.limitNamespace(ns);
  }

  /** Throws unless the token also has these operations on the namespace of its request. */
  requireOperations({ ns, capability }: Access, operations: readonly CapabilityOperation[]): void {
    for (const operation of operations) this.checkPermission(capability, operation, ns);
  }

  /** Throws if a request may not change the objects and streams of runs directly. */
  authorizeRunsWrite({ ns, capability }: Pick<Access, 'ns' | 'capability'>): void {
    if (!capability || this.settingsOf(ns)?.runs === undefined) return;
    const isAdmin = (grant: Grant): boolean =>
      grant.operations.has('ADMIN') && reaches(grant, ADMIN_NAMESPACE) && this.isLocal(grant);
    if (capability.grants.some(isAdmin)) return;
    throw new StateError(
      'operation_denied',
      `The runs of the namespace ${ns} are protected, and this request may change ids that start with ${RUN_IDS.all}. Use the routes of runs, which SDKs after 0.2 do; a narrower filter; or a token that also grants ADMIN.`,
    );
  }

  /** Where runs are protected, `PUT` is not enough: every worker has it. */
  authorizeAnswer({ ns, capability }: Access): void {
    if (capability && this.settingsOf(ns)?.runs !== undefined) this.checkCapability(capability, 'ANSWER', ns);
  }

  /** Returns the namespaces on which the token of a request has the request's operation. */
  grantedNamespaces({
    capability,
    operation,
  }: Pick<Access, 'capability' | 'operation'>): readonly NamespacePattern[] {
    if (!capability) return [{ text: '', isPrefix: true }];
    return capability.grants.flatMap((grant) =>
      this.isLocal(grant) && grant.operations.has(operation) ? grant.namespaces : [],
    );
  }

  /** Returns the namespace of a request, or the parts of its pattern on which its token has all these operations. */
  namespacesOf(
    { ns, pattern, capability }: Access,
    operations: readonly CapabilityOperation[],
  ): readonly NamespacePattern[] {
    const requested = {
      namespaces: [pattern ?? { text: ns, isPrefix: false }],
      operations: new Set(operations),
    };
    const granted = operations.map((operation) => ({
      namespaces: this.grantedNamespaces({ capability, operation }),
    }));
    const [{ namespaces }] = narrowed([requested], granted) as [Grant];
    if (namespaces.length > 0) return namespaces;
    throw new StateError(
      'namespace_denied',
      `The token does not grant ${operations.join(', ')} on any namespace that matches ${pattern ? `${pattern.text}*` : ns}. Use a token whose ns and ops claims or role cover it.`,
    );
  }

  /**
   * Returns a signal for a response that stays open. It is aborted, with the error as its reason, when the token is
   * revoked or loses a needed permission. Throws that error if this has happened since the request was authorized.
   */
  whileAuthorized(request: OpenRequest, needs: Needs = {}): AbortSignal {
    const { capability, operation, ns } = request.access;
    const { operations = [operation], namespaces = [operation === 'ADMIN' ? ADMIN_NAMESPACE : ns] } = needs;
    const lost = new AbortController();
    if (!capability || request.bodySource.isDisconnected) return lost.signal;
    const forget = (): void => {
      this.rechecks.delete(recheck);
      this.settingsRechecks.delete(recheck);
    };
    const recheck = (): void => {
      try {
        const current = this.authenticator.capabilityOf(capability.token);
        if (needs.patterns)
          this.checkUnchanged(needs.patterns, { ...request.access, capability: current }, operations);
        else
          for (const name of namespaces)
            for (const one of operations) this.checkCapability(current, one, name);
        if (needs.writesRuns) this.authorizeRunsWrite({ ns, capability: current });
      } catch (error) {
        forget();
        lost.abort(error);
      }
    };
    this.rechecks.add(recheck);
    if (needs.writesRuns) this.settingsRechecks.add(recheck);
    request.bodySource.whenDropped(forget);
    recheck();
    lost.signal.throwIfAborted();
    return lost.signal;
  }

  /** A pool must survive the loss of one tenant, so the error is one that clients retry. */
  private checkUnchanged(
    patterns: readonly NamespacePattern[],
    access: Access,
    operations: readonly CapabilityOperation[],
  ): void {
    if (isDeepStrictEqual(patterns, this.namespacesOf(access, operations))) return;
    throw new StateError('not_ready', 'The namespaces of the token have changed. Repeat the request.', {
      retry_after: 1,
    });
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

  private checkPermission(
    capability: Capability | undefined,
    operation: CapabilityOperation,
    ns: string,
  ): void {
    if (ns.startsWith(RESERVED_NAMESPACE_PREFIX)) {
      throw new StateError(
        'namespace_denied',
        `The operation ${operation} is denied on ${ns}, because namespaces that start with ${RESERVED_NAMESPACE_PREFIX} are reserved. Use another name.`,
      );
    }
    if (capability) this.checkCapability(capability, operation, ns);
  }

  private limitNamespace(ns: string): void {
    for (const { subject, qps } of this.limitsOf(ns)) this.take(ns, subject, qps);
  }

  private limitsOf(ns: string): readonly { readonly subject: string; readonly qps: number }[] {
    const { rateLimitQps } = this.config;
    const maxQps = this.settingsOf(ns)?.maxQps;
    const limits = [];
    if (rateLimitQps > 0) limits.push({ subject: `n:${ns}`, qps: rateLimitQps });
    if (maxQps !== undefined) limits.push({ subject: `s:${ns}`, qps: maxQps });
    return limits;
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

  private take(ns: string, subject: string, qps: number): void {
    try {
      this.limiter.take(subject, qps, Date.now());
    } catch (error) {
      this.metrics.rateLimited(ns);
      throw error;
    }
  }
}

/** The namespace of a request to `/mcp` that names none. */
export function mcpNamespaceOf(capability: Capability | undefined): string {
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
