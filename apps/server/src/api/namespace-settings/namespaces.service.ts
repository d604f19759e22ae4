import { Inject, Injectable } from '@nestjs/common';
import { META_GROUP, StateError } from '#contracts';
import {
  type Engine,
  isPattern,
  type NamespaceView as EngineView,
  type NamespaceSettings,
  prefixOf,
} from '#replication';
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
import type { ReopeningView } from './reopening.view';

const INDEXES_TIMEOUT_MS = 2_000;
const DEFAULTS = { reads: 'quorum', runs: 'open' } as const;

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
    const found = await this.engine.namespaces.get(checkName(ns));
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
    await this.refuseDuringRemoval(checkName(ns));
    if (settings.regions === undefined) await this.refuseOmittedPin(ns);
    return this.responseOf(await this.engine.namespaces.set(checkName(ns), settingsOf(settings)));
  }

  async setSearch(ns: string, search: SearchSettingsDto): Promise<NamespaceView> {
    await this.refuseDuringRemoval(checkName(ns));
    return this.responseOf(await this.engine.namespaces.setSearch(checkName(ns), searchSettingsOf(search)));
  }

  async remove(ns: string, isConfirmed: boolean): Promise<void> {
    if (!(await this.engine.namespaces.remove(checkName(ns), { isConfirmed }))) throw notConfigured();
  }

  reopen(name: string): Promise<ReopeningView> {
    return this.engine.reopenings.reopen(checkName(name));
  }

  /** The end of the removal would delete these settings, and the next tenant of that name would lack its pin. */
  private async refuseDuringRemoval(ns: string): Promise<void> {
    if (isPattern(ns) || !(await this.engine.removals.isInProgress(ns))) return;
    throw new StateError(
      'conflict',
      'The namespace is being removed. Set its settings once the removal is done.',
    );
  }

  /** A request that only means to change a limit must not copy tenants to other regions. */
  private async refuseOmittedPin(ns: string): Promise<void> {
    const { settings, enclosing } = (await this.engine.namespaces.get(ns)) ?? {};
    const regions = settings?.regions;
    // Without patterns, released programs remove a pin in this way.
    if (regions === undefined || (!isPattern(ns) && enclosing === undefined)) return;
    if (enclosing?.regions?.every((region) => regions.includes(region))) return;
    throw new StateError(
      'conflict',
      `${ns} is pinned to ${regions.join(', ')}, and this request would remove the pin. Repeat its regions, or send "regions": null (--unpin on the command line) to remove it.`,
    );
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
  private async building({ ns, effective }: EngineView): Promise<readonly string[] | null> {
    const indexes = effective?.indexes ?? [];
    if (indexes.length === 0) return [];
    if (isPattern(ns)) return null;
    try {
      const { outcome } = await this.engine.read(
        { kind: 'indexes', ns },
        { consistency: { kind: 'linearizable' }, timeoutMs: INDEXES_TIMEOUT_MS },
      );
      return outcome.kind === 'indexes' ? notAmong(indexes, outcome.ready) : null;
    } catch (error) {
      // The namespace may be pinned to other regions or have no leader. Its settings are still available.
      if (error instanceof StateError) return null;
      throw error;
    }
  }
}

/** Validates the name of a namespace, or a pattern. */
function checkName(name: string): string {
  if (name !== '*') checkNamespace(isPattern(name) ? prefixOf(name) : name);
  return name;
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
  const explicitDefaults = (['reads', 'runs'] as const).filter((name) => fields[name] === DEFAULTS[name]);
  return {
    regions,
    homeRegion,
    reads: fields.reads === 'lease' ? 'lease' : undefined,
    runs: fields.runs === 'protected' ? 'protected' : undefined,
    explicitDefaults: explicitDefaults.length > 0 ? explicitDefaults : undefined,
    replicas: fields.replicas ?? undefined,
    readReplicas,
    maxQps: fields.max_qps ?? undefined,
    maxRunning: fields.max_running ?? undefined,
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

function fieldsOf(settings: NamespaceSettings, defaultReplicas: number) {
  return {
    regions: settings.regions ?? null,
    home_region: settings.homeRegion,
    reads: settings.reads,
    runs: settings.runs,
    replicas: settings.replicas ?? defaultReplicas,
    read_replicas: settings.readReplicas,
    max_qps: settings.maxQps ?? null,
    max_running: settings.maxRunning,
    max_bytes: settings.maxBytes ?? null,
    quota: settings.quota,
    audit: settings.audit,
    history_retention_seconds: settings.retention.seconds ?? null,
    history_retention_bytes: settings.historyBytes ?? null,
    history_retention_commits: settings.retention.commits ?? null,
    indexes: settings.indexes,
    search: settings.search,
  };
}

function viewOf(view: EngineView, building: readonly string[] | null): NamespaceView {
  const { ns, settings, enclosing, effective, movingTo, isMoving, isErasing, replicas, givenUp } = view;
  const overrides = (enclosing && settings.explicitDefaults) ?? [];
  return {
    ns,
    ...fieldsOf(settings, replicas.wanted),
    ...Object.fromEntries(overrides.map((name) => [name, DEFAULTS[name]])),
    indexes_building: building,
    effective: enclosing && effective && fieldsOf(effective, replicas.wanted),
    regions_after_delete: enclosing?.regions ?? null,
    group_id: view.group,
    group_ids: view.homes,
    moving_to_group_id: movingTo ?? null,
    state: isMoving ? 'moving' : isErasing ? 'erasing' : 'active',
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
    'This namespace has no settings of its own, and uses those of its patterns or the defaults. Set them with PUT.',
  );
}
