// The requests of a launcher; see docs/reference/run-workers.md, "Permits".
import type { Client } from '#client';

export interface Permit {
  readonly namespace: string;
  readonly permit: string;
}

export interface PermitState {
  readonly state: 'valid' | 'ended' | 'elsewhere' | 'unknown';
  /** The position of its last claim; 0 before the first. */
  readonly claim_seq?: number;
  readonly running?: number;
}

export interface Work {
  readonly due: readonly string[];
  readonly permits: readonly PermitState[];
  readonly unreachable_groups: readonly number[];
}

export interface PermitSettings {
  readonly pattern: string;
  /** `null` stands for the runs without an agent. Without a list, all runs count. */
  readonly agents: readonly (string | null)[] | undefined;
  readonly grants: readonly string[];
  readonly tokenSeconds: number;
}

const pathOf = (ns: string, rest: string): string => `/v1/${encodeURIComponent(ns)}/${rest}`;

export class Permits {
  constructor(
    private readonly client: Client,
    private readonly settings: PermitSettings,
  ) {}

  async work(permits: readonly Permit[]): Promise<Work> {
    const { pattern, agents } = this.settings;
    const body = { agents, permits: permits.map(({ namespace, permit }) => ({ namespace, permit })) };
    return (await this.client.request('POST', pathOf(pattern, 'runs/work'), { body })).json as Work;
  }

  async grant(namespace: string): Promise<Permit & { readonly token: string }> {
    const body = { ttl: this.settings.tokenSeconds, grants: this.settings.grants };
    const { json } = await this.client.request('POST', pathOf(namespace, 'runs-permits'), { body });
    const { permit, token } = json as { readonly permit: string; readonly token: string };
    return { namespace, permit, token };
  }

  /** Resolves with whether the worker still has runs. */
  async end({ namespace, permit }: Permit): Promise<boolean> {
    const { json } = await this.client.request('DELETE', pathOf(namespace, `runs-permits/${permit}`));
    return (json as { readonly has_runs: boolean }).has_runs;
  }
}
