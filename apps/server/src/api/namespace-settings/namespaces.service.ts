import { Inject, Injectable } from '@nestjs/common';
import { META_GROUP, StateError } from '#contracts';
import type { Engine, NamespaceView as EngineView, NamespaceSettings } from '#replication';
import { isSamePath, parseSingularPath, type SingularPath } from '#state-machine';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { invalidField, invalidFields } from '../../http/errors';
import { checkNamespace } from '../../http/identifiers';
import { ENGINE } from '../../replication';
import { shortageViews } from '../erasures/disk-shortage.view';
import { type SearchSettingsDto, searchSettingsOf } from '../search/search-settings.dto';
import { givenUpViews } from '../snapshots/snapshots-given-up.view';
import type { NamespaceSettingsDto } from './namespace-settings.dto';
import type { NamespaceView } from './namespace.view';

const INDEXES_TIMEOUT_MS = 2_000;

/** Handles the operator's requests about namespaces. */
@Injectable()
export class NamespacesService {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
  ) {}

  async list(): Promise<NamespaceView[]> {
    const [all, { groups }] = await Promise.all([
      this.engine.namespaces.list().catch(nameMetaGroup),
      this.engine.cluster.view(),
    ]);
    const led = groups.filter(({ leader }) => leader !== undefined && leader.health !== 'stalled');
    const responseOf = async (found: EngineView): Promise<NamespaceView> =>
      led.some(({ group }) => group === found.group)
        ? this.responseOf(found)
        : { ...viewOf(found, found.settings.indexes.length === 0 ? [] : null), unreachable: true };
    return Promise.all(all.map(responseOf));
  }

  async get(ns: string): Promise<NamespaceView> {
    const found = await this.engine.namespaces.get(checkNamespace(ns));
    if (found === undefined) throw notConfigured();
    return this.responseOf(found);
  }

  async set(ns: string, settings: NamespaceSettingsDto): Promise<NamespaceView> {
    const { maxBodyBytes } = this.config;
    if ((settings.max_bytes ?? 0) > maxBodyBytes)
      throw invalidField(
        'max_bytes',
        `must be at most ${maxBodyBytes}, the MAX_BODY_BYTES of this node; to allow larger bodies, raise that on every node first`,
      );
    return this.responseOf(await this.engine.namespaces.set(checkNamespace(ns), settingsOf(settings)));
  }

  async setSearch(ns: string, search: SearchSettingsDto): Promise<NamespaceView> {
    return this.responseOf(
      await this.engine.namespaces.setSearch(checkNamespace(ns), searchSettingsOf(search)),
    );
  }

  async remove(ns: string): Promise<void> {
    if (!(await this.engine.namespaces.remove(checkNamespace(ns)))) throw notConfigured();
  }

  private async responseOf(view: EngineView): Promise<NamespaceView> {
    const building = await this.building(view);
    const response = viewOf(view, building);
    const mayWait = response.state !== 'active' || (building ?? []).length > 0;
    if (!mayWait) return response;
    const shortages = await this.engine.shortagesOf(view.ns);
    const own = shortages.filter(({ work }) => work !== 'erasure' || view.isErasing);
    return { ...response, waiting_for_disk: shortageViews(own) };
  }

  /** Returns the configured indexes that the serving group has not finished building; `null` if unknown. */
  private async building({ ns, settings }: EngineView): Promise<readonly string[] | null> {
    if (settings.indexes.length === 0) return [];
    try {
      const { outcome } = await this.engine.read(
        { kind: 'indexes', ns },
        { consistency: { kind: 'linearizable' }, timeoutMs: INDEXES_TIMEOUT_MS },
      );
      return outcome.kind === 'indexes' ? notAmong(settings.indexes, outcome.ready) : null;
    } catch (error) {
      // The namespace may be pinned to other regions or have no leader. Its settings are still available.
      if (error instanceof StateError) return null;
      throw error;
    }
  }
}

/** Converts validated settings for the engine; absent and `null` fields become undefined. */
function settingsOf(fields: NamespaceSettingsDto): NamespaceSettings {
  const regions = fields.regions ?? undefined;
  const readReplicas = { ...fields.read_replicas };
  const outside = Object.keys(readReplicas).filter((region) => regions?.includes(region) === false);
  if (outside.length > 0) {
    const errors = outside.map((region) => ({
      field: `read_replicas.${region}`,
      reason: 'is not in regions; add the region there or remove it here',
    }));
    throw invalidFields(errors);
  }
  const homeRegion = fields.home_region ?? undefined;
  if (homeRegion !== undefined && regions?.includes(homeRegion) === false)
    throw invalidField('home_region', 'is not in regions; add the region there or choose one of them');
  const limits = Object.entries(fields.quota ?? {}).filter(([, limit]) => limit !== null);
  return {
    regions,
    homeRegion,
    reads: fields.reads === 'lease' ? 'lease' : undefined,
    runs: fields.runs === 'protected' ? 'protected' : undefined,
    replicas: fields.replicas ?? undefined,
    readReplicas,
    maxQps: fields.max_qps ?? undefined,
    maxBytes: fields.max_bytes ?? undefined,
    quota: limits.length > 0 ? Object.fromEntries(limits) : undefined,
    audit: fields.audit ?? undefined,
    retention: {
      seconds: fields.history_retention_seconds ?? undefined,
      commits: fields.history_retention_commits ?? undefined,
    },
    historyBytes: fields.history_retention_bytes ?? undefined,
    indexes: fields.indexes ?? [],
    search: fields.search ? searchSettingsOf(fields.search) : undefined,
  };
}

/** Returns the paths that are not in `others`, comparing normalized paths and not their text. */
function notAmong(paths: readonly string[], others: readonly string[]): readonly string[] {
  const steps = (text: string): SingularPath | undefined => {
    const parsed = parseSingularPath(text);
    return parsed.kind === 'path' ? parsed.path : undefined;
  };
  const known = others.map(steps);
  return paths.filter((text) => {
    const path = steps(text);
    return !known.some((other) => path !== undefined && other !== undefined && isSamePath(path, other));
  });
}

function viewOf(
  { ns, settings, group, movingTo, isErasing, replicas, givenUp }: EngineView,
  building: readonly string[] | null,
): NamespaceView {
  return {
    ns,
    regions: settings.regions ?? null,
    home_region: settings.homeRegion,
    reads: settings.reads,
    runs: settings.runs,
    replicas: settings.replicas ?? replicas.wanted,
    read_replicas: settings.readReplicas,
    max_qps: settings.maxQps ?? null,
    max_bytes: settings.maxBytes ?? null,
    quota: settings.quota,
    audit: settings.audit,
    history_retention_seconds: settings.retention.seconds ?? null,
    history_retention_bytes: settings.historyBytes ?? null,
    history_retention_commits: settings.retention.commits ?? null,
    indexes: settings.indexes,
    indexes_building: building,
    search: settings.search,
    group_id: group,
    moving_to_group_id: movingTo ?? null,
    state: movingTo !== undefined ? 'moving' : isErasing ? 'erasing' : 'active',
    under_replicated: replicas.placed < replicas.wanted,
    restore_points_given_up: givenUp && givenUpViews(givenUp),
  };
}

/** All settings are in the meta group. */
function nameMetaGroup(error: unknown): never {
  if (!(error instanceof StateError)) throw error;
  throw new StateError(
    error.code,
    `The settings are in group ${META_GROUP}, which is unavailable. ${error.message}`,
    {
      ...error.extras,
      unreachable_groups: [META_GROUP],
    },
  );
}

function notConfigured(): StateError {
  return new StateError(
    'not_found',
    'This namespace has no settings and uses the defaults. Set them with PUT.',
  );
}
