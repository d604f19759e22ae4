// The namespaces in which a worker has runs. Each exists only until its last turn has ended.
import { Outbox } from '../protocol/outbox.js';
import type { RunRoutes } from '../protocol/routes.js';
import type { Turn } from './turn.js';

/** One reason for all tenants, because each new one would capture a stack trace. */
const NO_RUNS = new Error('the worker has no more runs in this namespace');

/** A worker's runs in one namespace. */
export interface Tenant {
  readonly routes: RunRoutes;
  /** Each namespace has its own, so its errors and delays stay its own. */
  readonly outbox: Outbox;
  /** Each turn, with its end. */
  readonly turns: Map<Turn, Promise<void>>;
  /** Aborted after its last turn, and when the worker has drained. A failed request is then not repeated. */
  readonly ended: AbortSignal;
}

interface OpenTenant extends Tenant {
  readonly end: () => void;
}

/** The tenants of a worker, by their namespaces. */
export class Tenants {
  private readonly byNamespace = new Map<string, OpenTenant>();

  constructor(
    private readonly routes: RunRoutes,
    private readonly drained: AbortSignal,
  ) {
    // Each tenant has its own signal: runtimes warn of more than ten listeners on one.
    drained.addEventListener('abort', () => this.byNamespace.forEach(({ end }) => end()));
  }

  get all(): readonly Tenant[] {
    return [...this.byNamespace.values()];
  }

  get(namespace: string): Tenant | undefined {
    return this.byNamespace.get(namespace);
  }

  /** Creates a turn with the outbox of its namespace, and starts it. */
  start(namespace: string, create: (outbox: Outbox) => Turn): Turn {
    const tenant = this.byNamespace.get(namespace) ?? this.open(namespace);
    const turn = create(tenant.outbox);
    const release = (): void => {
      tenant.turns.delete(turn);
      if (tenant.turns.size > 0) return;
      this.byNamespace.delete(namespace);
      tenant.end();
    };
    tenant.turns.set(turn, turn.take().finally(release));
    return turn;
  }

  private open(namespace: string): OpenTenant {
    const routes = this.routes.within(namespace);
    const ending = new AbortController();
    const tenant: OpenTenant = {
      routes,
      outbox: new Outbox(routes, ending.signal),
      turns: new Map(),
      ended: ending.signal,
      end: () => ending.abort(this.drained.reason ?? NO_RUNS),
    };
    if (this.drained.aborted) tenant.end();
    this.byNamespace.set(namespace, tenant);
    return tenant;
  }
}

/** Lets the work of all turns finish, and then closes their attempts. */
export async function drain({ turns }: Tenant): Promise<void> {
  await Promise.all(Array.from(turns.keys(), (turn) => turn.drain()));
}
