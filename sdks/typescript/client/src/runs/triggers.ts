// Triggers and their requests; see docs/reference/triggers.md.
import { checkFilter } from '../conditions.js';
import { ConfigurationError } from '../errors.js';
import { randomId } from '../ids.js';
import { type ClientParts, objectOf, pageOf, positionOf } from '../namespace.js';
import type { Filter } from '../objects.js';
import { Pages } from '../pages.js';
import type { JsonAnswer } from '../transport/sender.js';
import { wellFormedJson } from '../unicode.js';
import { explainOldServer, namespacePath } from './protocol/routes.js';
import { checkedName, isPattern } from './run.js';

/** The objects whose puts and patches fire a trigger. An object must match all conditions. */
export type TriggerFilter = Omit<Filter, 'id'>;

/** When a trigger fires, and the runs that it sends. Set one of `cron`, `everySeconds` and `changes`. `null` means omitted. */
export interface TriggerDefinition<Input = unknown> {
  /** Five fields, such as `0 7 * * 1-5`, or six that begin with the seconds. */
  readonly cron?: string | null | undefined;
  /** The IANA time zone of `cron`, such as `Europe/Berlin`. Default: UTC. */
  readonly timeZone?: string | null | undefined;
  /** The time between two firings, at least 1. */
  readonly everySeconds?: number | null | undefined;
  /** Fires for each object that is written and then matches this filter. */
  readonly changes?: TriggerFilter | null | undefined;
  /** The thread of its runs. Default: the id of the trigger; with `changes`, a thread for each object. */
  readonly thread?: string | null | undefined;
  /** The agent of its runs. */
  readonly agent?: string | null | undefined;
  /** The input of its runs. */
  readonly input?: Input | null | undefined;
  /** The metadata of its runs. */
  readonly metadata?: unknown;
  /** A run fails after this much time as `running`. Default: no limit. */
  readonly timeoutSeconds?: number | null | undefined;
  /** A run expires this long after its end. Default: the option of `client.runs`. */
  readonly retentionSeconds?: number | null | undefined;
  /** A paused trigger doesn't fire. */
  readonly paused?: boolean | null | undefined;
  /** Pauses it until a `put` has `paused: false`, so that the `put` of a starting worker doesn't resume it. */
  readonly keepPaused?: boolean | null | undefined;
  /** Delays each firing by a stable offset of up to this time. */
  readonly spreadSeconds?: number | null | undefined;
  /** Limits the runs within any hour. Default: 10,000 for `changes`, otherwise no limit. */
  readonly maxRunsPerHour?: number | null | undefined;
}

/** A stored trigger. To change one field, pass it to `put` again: `put(id, { ...trigger, paused: true })`. */
export interface Trigger<Input = unknown> extends TriggerDefinition<Input> {
  /** Unique within its namespace. */
  readonly id: string;
  /** Its namespace. */
  readonly namespace: string;
  /** Whether it is paused. */
  readonly paused: boolean;
  /** A `throttled` trigger has a firing that must wait. */
  readonly state: 'active' | 'paused' | 'throttled';
  /** The limit for which a firing waits: `maxRunsPerHour`, the queue of its thread, or the quota of the namespace. */
  readonly reason: 'rate' | 'thread_full' | 'quota' | null;
  /** The time of a schedule's next firing, or of the next try of a firing that waits, RFC 3339. */
  readonly nextAt: string | null;
  /** The id of the last run that it has sent. */
  readonly lastRun: string | null;
  /** The last time at which the history no longer had all changes after its cursor. */
  readonly gapAt: string | null;
  /** The time of its creation. */
  readonly createdAt: string;
  /** The time of its last change. */
  readonly updatedAt: string;
}

/** Options of `triggers.list`. */
export interface ListTriggersOptions {
  /** The prefix of the ids. */
  readonly prefix?: string | undefined;
  /** Returns only the first triggers. Default: all. */
  readonly limit?: number | undefined;
}

/** The names of fields in HTTP. */
const DEFINITION_FIELDS: Readonly<Record<keyof TriggerDefinition, string>> = {
  cron: 'cron',
  timeZone: 'time_zone',
  everySeconds: 'every_seconds',
  changes: 'changes',
  thread: 'thread',
  agent: 'agent',
  input: 'input',
  metadata: 'metadata',
  timeoutSeconds: 'timeout_seconds',
  retentionSeconds: 'retention_seconds',
  paused: 'paused',
  keepPaused: 'keep_paused',
  spreadSeconds: 'spread_seconds',
  maxRunsPerHour: 'max_runs_per_hour',
};
const TRIGGER_FIELDS: Readonly<Record<keyof Trigger, string>> = {
  id: 'id',
  namespace: 'namespace',
  ...DEFINITION_FIELDS,
  state: 'state',
  reason: 'reason',
  nextAt: 'next_at',
  lastRun: 'last_run',
  gapAt: 'gap_at',
  createdAt: 'created_at',
  updatedAt: 'updated_at',
};
const PAGE_TRIGGERS = 1_000;

const pathOf = (id: string): string => `/${encodeURIComponent(checkedName('id of a trigger', id))}`;

function bodyOf(definition: TriggerDefinition): string {
  if (definition.changes) checkFilter(definition.changes);
  const body: Record<string, unknown> = {};
  for (const [option, field] of Object.entries(DEFINITION_FIELDS))
    body[field] = definition[option as keyof TriggerDefinition] ?? undefined;
  return wellFormedJson(body);
}

/** For a token without `GET`, the response has only the id and the state. */
function triggerOf<Input>(json: unknown, namespace: string): Trigger<Input> {
  const given = objectOf<Record<string, unknown>>(json);
  const fields: Record<string, unknown> = { namespace, paused: given['state'] === 'paused', ...given };
  const renamed = Object.entries(TRIGGER_FIELDS).map(([name, field]) => [name, fields[field] ?? null]);
  return Object.fromEntries(renamed) as Trigger<Input>;
}

/**
 * The triggers of a namespace, which send runs at a time or after a change. Available as `client.runs(ns).triggers`. A call
 * with an unknown id throws `NotFoundError`.
 */
export class Triggers<Input = unknown> {
  /** @internal */
  constructor(
    private readonly client: ClientParts,
    private readonly ns: string,
    private readonly retentionSeconds: number | undefined,
  ) {}

  /** Creates a trigger, or replaces its whole definition. Repeating the call changes nothing. */
  async put(id: string, definition: TriggerDefinition<Input>): Promise<Trigger<Input>> {
    const retentionSeconds = definition.retentionSeconds ?? this.retentionSeconds;
    return triggerOf(
      (await this.write('PUT', id, bodyOf({ ...definition, retentionSeconds }))).json,
      this.ns,
    );
  }

  /** Returns a trigger. */
  async get(id: string): Promise<Trigger<Input>> {
    return triggerOf((await this.request('GET', pathOf(id))).json, this.ns);
  }

  /** Returns the triggers in the order of their ids. */
  async list({ prefix, limit = Infinity }: ListTriggersOptions = {}): Promise<Trigger<Input>[]> {
    const pages = new Pages(
      async (size, cursor) => {
        const search = { limit: `${size}`, ...(prefix && { prefix }), ...(cursor && { cursor }) };
        return pageOf(await this.request('GET', `?${new URLSearchParams(search).toString()}`));
      },
      { pageSize: PAGE_TRIGGERS, limit },
    );
    return (await pages.all()).map((json) => triggerOf(json, this.ns));
  }

  /** Deletes a trigger. The runs that it has sent remain. */
  async delete(id: string): Promise<void> {
    await this.write('DELETE', id);
  }

  /** Concurrent writes of one trigger keep their order. */
  private write(method: string, id: string, body?: string): Promise<JsonAnswer> {
    const path = pathOf(id);
    const headers = {
      'idempotency-key': randomId(),
      ...(body !== undefined && { 'content-type': 'application/json' }),
    };
    return this.client.order.run(`\n${this.ns}\ntriggers\n${id}`, () =>
      this.request(method, path, headers, body),
    );
  }

  private async request(
    method: string,
    path: string,
    headers: Record<string, string> = {},
    body?: string,
  ): Promise<JsonAnswer> {
    if (isPattern(this.ns))
      throw new ConfigurationError(
        `a trigger needs one namespace, but ${JSON.stringify(this.ns)} is a pattern; use client.runs(run.namespace)`,
      );
    const { sender, session } = this.client;
    const response = await sender
      .send(
        { method, path: `${namespacePath(this.ns)}/triggers${path}`, headers, body },
        { signal: undefined },
      )
      .catch((error: unknown) => explainOldServer(error, 'triggers'));
    const position = positionOf(response);
    if (position !== undefined) session?.saw(this.ns, position);
    return response;
  }
}
