import { Inject, Injectable, type OnApplicationShutdown } from '@nestjs/common';
import { Counter } from 'prom-client';
import { ADMIN_NAMESPACE, type ErrorCode, NAMESPACE_PATTERN } from '#contracts';
import type { Engine } from '#replication';
import type { Access } from '../auth';
import { SERVER_CONFIG, type ServerConfig } from '../config';
import { LOGGER, type Logger } from '../logging';
import { ServerMetrics } from '../metrics';
import { ENGINE } from '../replication';
import { SharedBudget } from '../telemetry/shared-budget';
import { ignoredParameters } from './ignored-parameters';
import type { ApiRequest } from './request';

const MESSAGES = { admin: 'admin request', denied: 'request denied', data: 'data access' } as const;
type Kind = keyof typeof MESSAGES;

/** Maximum length of client-supplied text in a line; every valid path and id is shorter. */
const TEXT_CHARACTERS = 1_024;
/** Lines per second for the denied requests of one actor. All clients without a valid token count as one. */
const DENIED_LINES_PER_SECOND = 20;
/** Sources whose dropped lines are reported separately. */
const REPORTED_SOURCES = 20;

/**
 * Logs admin requests, denied requests and access to audited namespaces, at every log level except `silent`. Lines
 * never contain tokens or bodies. Each kind of line has its own budget, so a flood of one kind doesn't hide the others.
 */
@Injectable()
export class AuditLog implements OnApplicationShutdown {
  private readonly log: Logger;
  private readonly budgets: Readonly<Record<Kind, SharedBudget>>;
  private readonly dropped = new Map<
    string,
    { readonly kind: Kind; readonly source: string; dropped: number }
  >();
  private readonly droppedTotal: Counter;

  constructor(
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(LOGGER) logger: Logger,
    { registry }: ServerMetrics,
  ) {
    const linesPerSecond = config.auditLinesPerSecond;
    this.log = logger.child({ audit: true }, logger.level === 'silent' ? {} : { level: 'info' });
    this.budgets = {
      admin: new SharedBudget(linesPerSecond),
      denied: new SharedBudget(DENIED_LINES_PER_SECOND),
      data: new SharedBudget(linesPerSecond),
    };
    this.droppedTotal = new Counter({
      name: 'audit_lines_dropped_total',
      help: 'Audit lines that were not written because of their rate limit',
      labelNames: ['kind'],
      registers: [registry],
    });
    for (const kind of Object.keys(MESSAGES)) this.droppedTotal.inc({ kind }, 0);
  }

  /** Called once for each request, when its response begins. */
  record(request: ApiRequest, status: number): void {
    const access = request.isAdmitted ? request.access : undefined;
    if (access?.operation === 'ADMIN') {
      this.write('admin', request, status, {
        ignored_parameters: ignoredParameters(request),
        ...adminTargetOf(request),
      });
    } else if (access === undefined && request.route?.capability[0] === 'ADMIN') {
      this.write('denied', request, status, adminTargetOf(request));
    } else if (isDenied(request.errorCode, status)) {
      // Without the id: this node may be outside the regions of the namespace.
      const ns =
        access?.otherNamespaces.at(-1)?.ns ?? parametersOf(request).ns ?? mcpNamespaceOf(request) ?? '';
      this.write('denied', request, status, { ns: NAMESPACE_PATTERN.test(ns) ? ns : null });
    } else if (access !== undefined) {
      const isAudited = this.isAudited(request, access);
      if (isAudited)
        this.write('data', request, status, { ns: access.ns, id: shortened(parametersOf(request).id) });
      if (access.otherNamespaces.length === 0) return;
      const others = access.otherNamespaces.filter((other) => this.isAudited(request, other));
      for (const ns of new Set(others.map((other) => other.ns)))
        if (!isAudited || ns !== access.ns) this.write('data', request, status, { ns });
    }
  }

  onApplicationShutdown(): void {
    this.flush();
  }

  /** Logs the number of lines that were dropped since the last call. */
  private flush(): void {
    for (const line of this.dropped.values()) this.log.warn(line, 'audit lines dropped; rate limit reached');
    this.dropped.clear();
  }

  private isAudited({ method }: ApiRequest, { ns, operation }: Pick<Access, 'ns' | 'operation'>): boolean {
    const level =
      ns === '' ? 'none' : (this.engine.namespaces.settings(ns)?.audit ?? this.config.auditDataAccess);
    if (level !== 'writes') return level === 'all';
    return method !== 'GET' && operation !== 'GET' && operation !== 'WATCH';
  }

  private write(kind: Kind, request: ApiRequest, status: number, target: Target): void {
    const code = request.errorCode;
    const capability = request.raw.verified;
    const actor = shortened(capability?.actor ?? capability?.owner) ?? null;
    const source = (kind === 'data' ? target.ns : actor) ?? '';
    if (!this.budgets[kind].take(source)) return this.drop(kind, source);
    this.log.info(
      {
        kind,
        request_id: request.id,
        actor,
        token_id: shortened(capability?.id) ?? null,
        key_id: capability?.keyId ?? null,
        remote_address: request.raw.socket?.remoteAddress,
        method: request.method,
        route: request.route?.url,
        status,
        outcome: isDenied(code, status) ? 'denied' : status < 400 && code === undefined ? 'ok' : 'failed',
        code,
        ...target,
      },
      MESSAGES[kind],
    );
  }

  private drop(kind: Kind, from: string): void {
    this.droppedTotal.inc({ kind });
    if (this.dropped.size === 0) setTimeout(() => this.flush(), 1_000).unref();
    const source = this.dropped.size < REPORTED_SOURCES || this.dropped.has(`${kind} ${from}`) ? from : '';
    const line = this.dropped.get(`${kind} ${source}`) ?? { kind, source, dropped: 0 };
    line.dropped += 1;
    this.dropped.set(`${kind} ${source}`, line);
  }
}

interface Target {
  readonly ns: string | null;
  readonly id?: string | undefined;
  readonly path?: string | undefined;
  readonly snapshot_id?: string | undefined;
  readonly ignored_parameters?: readonly string[] | undefined;
}

function isDenied(code: ErrorCode | undefined, status: number): boolean {
  return status === 401 || status === 451 || (status === 403 && code !== 'producer_fenced');
}

function adminTargetOf(request: ApiRequest): Target {
  const [path, search] = request.url.split('?', 2);
  const query = new URLSearchParams(search);
  return {
    ns: shortened(parametersOf(request).ns ?? query.get('ns')) ?? ADMIN_NAMESPACE,
    path: shortened(path),
    snapshot_id: shortened(query.get('snapshot_id')),
  };
}

/** A denied request has no parsed query. */
function mcpNamespaceOf({ url, route }: ApiRequest): string | null {
  return route?.isMcp ? new URLSearchParams(url.split('?')[1]).get('ns') : null;
}

function parametersOf({ params }: ApiRequest): { readonly ns?: string; readonly id?: string } {
  return params ?? {};
}

function shortened(text: string | null | undefined): string | undefined {
  return text?.slice(0, TEXT_CHARACTERS);
}
