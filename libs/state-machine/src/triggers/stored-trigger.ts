// The object of a trigger; see sdks/runs/FORMAT.md. Only the commands of triggers store an active one, so the fields of
// those are trusted. A client can write any paused one.
import { decodeUtf8 } from '#codec';
import {
  type ChangeCursor,
  LIMITS,
  parseExactJson,
  type PutOperation,
  RUN_IDS,
  RUN_TYPES,
  stringifyExactJson,
  type Tags,
  type ThrottleReason,
  type TriggerDefinition,
  type TriggerKind,
  WAKE_TAGS,
} from '#contracts';
import { jsonOfFields } from '../json/json-members';
import { isJsonObject } from '../json/json-pointer';
import { findValue } from '../json/json-spans';
import type { RunsCommit } from '../runs/runs-commit';
import { LAST_MS } from '../runs/stored-stay';
import type { RecentRuns } from './rate';

const FORMAT = 1;

/** The fields that the server keeps, with their stored names. Times are milliseconds since 1970. */
export interface Progress {
  /** Of a schedule: its next time, and the delay that `spread_seconds` adds to each. */
  readonly due_ms?: number | undefined;
  readonly offset_ms?: number | undefined;
  /** Of a filter: the first change that it has not seen, and the ranges of positions that a rewind has undone or written. */
  readonly cursor?: ChangeCursor | undefined;
  readonly rewound?: readonly (readonly [first: number, last: number])[] | undefined;
  readonly gap_ms?: number | undefined;
  /** Set while it stays paused until a put ends that explicitly. */
  readonly keep_paused?: true | undefined;
  readonly last_run?: string | undefined;
  readonly recent?: RecentRuns | undefined;
  /** Set while it is throttled. The leader alone times the tries against a quota. */
  readonly reason?: ThrottleReason | undefined;
  readonly since_ms?: number | undefined;
  readonly retry_ms?: number | undefined;
}

export const NOT_THROTTLED: Progress = { reason: undefined, since_ms: undefined, retry_ms: undefined };

/** The members of a stored trigger outside its body. */
interface Meta {
  readonly id: string;
  readonly ns: string;
  readonly type: string;
  readonly tags: Tags;
  readonly commit_seq: number;
  readonly created_at?: string;
  readonly ts: string;
}

interface Parts {
  readonly id: string;
  readonly definitionJson: string;
  readonly isPaused: boolean;
  readonly progress: Progress;
}

const TEXT_FIELDS = ['cron', 'time_zone', 'thread', 'agent'];
const NUMBER_FIELDS = [
  'every_seconds',
  'timeout_seconds',
  'retention_seconds',
  'spread_seconds',
  'max_runs_per_hour',
];

/** One malformed object must not make the list of triggers unreadable for typed clients. */
function hasValidTypes(definition: unknown): boolean {
  if (!isJsonObject(definition)) return false;
  const hasType = (name: string, type: string): boolean =>
    definition[name] === undefined || typeof definition[name] === type;
  return (
    TEXT_FIELDS.every((name) => hasType(name, 'string')) &&
    NUMBER_FIELDS.every((name) => hasType(name, 'number')) &&
    (definition['changes'] === undefined || isJsonObject(definition['changes']))
  );
}

/** One version of a trigger. */
export class StoredTrigger {
  readonly id: string;
  readonly definitionJson: string;
  readonly isPaused: boolean;
  readonly progress: Progress;

  constructor(
    { id, definitionJson, isPaused, progress }: Parts,
    /** Absent for a version that is not stored yet. */
    readonly meta?: Meta,
    readonly definition = parseExactJson(definitionJson) as TriggerDefinition,
  ) {
    this.id = id;
    this.definitionJson = definitionJson;
    this.isPaused = isPaused;
    this.progress = progress;
  }

  /** Returns `undefined` unless the object is a trigger of this format. */
  static parse(json: Uint8Array): StoredTrigger | undefined {
    const definition = findValue(json, 0, ['body', 'definition']);
    if (!definition || definition.end - definition.start > LIMITS.triggerBytes) return undefined;
    const { start, end } = definition;
    const { body, ...meta } = JSON.parse(`${decodeUtf8(json, 0, start)}0${decodeUtf8(json, end)}`) as Meta & {
      readonly body: { readonly format?: unknown; readonly progress?: unknown };
    };
    if (meta.type !== RUN_TYPES.trigger || body.format !== FORMAT || !isJsonObject(body.progress))
      return undefined;
    const parts = {
      id: meta.id.slice(RUN_IDS.trigger.length),
      definitionJson: decodeUtf8(json, start, end),
      isPaused: meta.tags[WAKE_TAGS.state] !== 'active',
      progress: body.progress as Progress,
    };
    const trigger = new StoredTrigger(parts, meta);
    return hasValidTypes(trigger.definition) ? trigger : undefined;
  }

  get kind(): TriggerKind {
    return this.definition.changes === undefined ? 'schedule' : 'filter';
  }

  get keepsPause(): boolean {
    return this.isPaused && this.progress.keep_paused === true;
  }

  /** The thread of all its runs; `undefined` if each object has its own. */
  get thread(): string | undefined {
    return this.definition.thread ?? (this.kind === 'schedule' ? this.id : undefined);
  }

  get runsPerHour(): number {
    const byDefault = this.kind === 'filter' ? LIMITS.triggerRunsPerHourDefault : Infinity;
    return this.definition.max_runs_per_hour ?? byDefault;
  }

  /** The time of its next firing or try. A filter has one only while it is throttled. */
  get nextMs(): number | undefined {
    const { due_ms: dueMs, offset_ms: offsetMs = 0, retry_ms: retryMs } = this.progress;
    if (this.isPaused) return undefined;
    const nextMs = retryMs ?? (dueMs === undefined ? undefined : dueMs + offsetMs);
    return nextMs === undefined ? undefined : Math.min(nextMs, LAST_MS);
  }

  with(changes: Progress): StoredTrigger {
    const { id, definitionJson, isPaused } = this;
    const parts = { id, definitionJson, isPaused, progress: { ...this.progress, ...changes } };
    return new StoredTrigger(parts, undefined, this.definition);
  }

  /** The index of triggers needs only the tags and `not_before`. */
  toPut(): PutOperation {
    const { thread, progress } = this;
    return {
      op: 'put',
      id: RUN_IDS.trigger + this.id,
      type: RUN_TYPES.trigger,
      bodyJson: jsonOfFields([
        ['format', `${FORMAT}`],
        ['definition', this.definitionJson],
        ['progress', stringifyExactJson(progress)],
      ]),
      tags: {
        [WAKE_TAGS.kind]: this.kind,
        [WAKE_TAGS.state]: this.isPaused ? 'paused' : 'active',
        ...(progress.reason && { [WAKE_TAGS.reason]: progress.reason }),
        ...(thread !== undefined && { thread }),
      },
      notBeforeMs: this.nextMs,
      parents: [],
    };
  }
}

/** Returns the stored version of a trigger, without the changes of this commit. */
export function triggerIn(commit: RunsCommit, id: string): StoredTrigger | undefined {
  const head = commit.head(RUN_IDS.trigger + id);
  return head && StoredTrigger.parse(commit.json(head));
}

export function saveTrigger(commit: RunsCommit, trigger: StoredTrigger): void {
  commit.put(RUN_IDS.trigger + trigger.id, () => trigger.toPut());
}
