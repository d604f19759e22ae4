import { Controller, Inject } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import {
  type ErrorExtras,
  type GroupId,
  LIMITS,
  parseExactJson,
  RUN_IDS,
  RUN_TYPES,
  type RunFilter,
  StateError,
  WAKE_TAGS,
} from '#contracts';
import type { Engine } from '#replication';
import { StoredRun } from '#state-machine';
import { Authorizer } from '../../auth';
import { invalidField } from '../../http/errors';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { Route } from '../openapi';
import { readOptions, timeOf } from '../requests/parameters';
import { sendJsonOfGroups, sendPage } from '../responses/responses';
import { runJson, RunView } from './run.view';
import { ListRunsParameters, SummaryParameters } from './run-lists.dto';
import { RunSummaryView, summaryOf } from './run-summary.view';

type ListRequest = HttpRequest<unknown, ListRunsParameters>;

/** A time, a group, a namespace's number, a commit position and an operation. */
const LIST_CURSOR = /^\d{1,14}\.\d{1,9}\.\d{1,9}\.\d{1,15}\.\d{1,5}$/;
const LAST_OPERATION = 0xffff;

/** Finds and counts the runs of one namespace, or of all that match a pattern. */
@ApiTags('runs')
@Controller()
export class RunListsController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly authorizer: Authorizer,
  ) {}

  @Route('GET /v1/:ns/runs', {
    capability: 'GET',
    takesPattern: true,
    metric: 'run_list',
    query: ListRunsParameters,
    summary: 'List the runs of a namespace or a pattern',
    response: RunView,
    isArray: true,
  })
  list(request: ListRequest, reply: FastifyReply): Promise<void> {
    const { status, agent, since, until } = request.query;
    const filter = { status, agent, sinceMs: timeOf('since', since), untilMs: timeOf('until', until) };
    return request.access.pattern
      ? this.listAcross(request, filter, reply)
      : this.listWithin(request, filter, reply);
  }

  @Route('GET /v1/:ns/runs-summary', {
    capability: 'GET',
    takesPattern: true,
    metric: 'run_summary',
    query: SummaryParameters,
    summary: 'Count the runs of a namespace or a pattern, and find its oldest backlogs',
    response: RunSummaryView,
    errors: ['not_ready'],
  })
  async summary({ access, query }: HttpRequest<unknown, SummaryParameters>): Promise<RunSummaryView> {
    const patterns = this.authorizer.namespacesOf(access, ['GET']);
    const summary = await this.engine.pools.summary(patterns, readOptions(access, query));
    const maxRunningOf = (ns: string): number | undefined => this.engine.namespaces.settings(ns)?.maxRunning;
    this.authorizer.countFound(access, patterns, summary.namespaces);
    const view = summaryOf(summary, query.limit ?? LIMITS.pageRowsDefault, maxRunningOf);
    if (summary.failures.size > 0) throw incomplete(summary.failures, { summary: view });
    return view;
  }

  private async listWithin(
    { access, query }: ListRequest,
    filter: RunFilter,
    reply: FastifyReply,
  ): Promise<void> {
    const { thread, status, agent, parent, order = 'id', limit = LIMITS.pageRowsDefault, cursor } = query;
    const tags = {
      ...(thread && { thread }),
      ...(status && { status }),
      ...(agent && { agent }),
      ...(parent && { parent }),
      ...(query.taken_by && { [WAKE_TAGS.takenBy]: query.taken_by }),
      ...(query.taken && { [WAKE_TAGS.message]: 'taken' }),
      ...(query.trigger && { [WAKE_TAGS.trigger]: query.trigger }),
    };
    const { outcome, commitSeq } = await this.engine.read(
      { kind: 'query', ns: access.ns, prefix: RUN_IDS.run, type: RUN_TYPES.run, tags, order, limit, cursor },
      readOptions(access, query),
    );
    if (outcome.kind !== 'page') return sendPage(reply, { outcome, commitSeq });
    const runs = outcome.objects.flatMap((json) => StoredRun.parse(json) ?? []);
    const objects = runs.filter((run) => isInPeriod(run, filter)).map((run) => Buffer.from(runJson(run)));
    const isPastPeriod =
      order === '-commit_seq' && runs.some((run) => changedMs(run) < (filter.sinceMs ?? 0));
    const page = isPastPeriod ? ({ kind: 'page', objects } as const) : { ...outcome, objects };
    sendPage(reply, { outcome: page, commitSeq });
  }

  private async listAcross(
    { access, query }: ListRequest,
    filter: RunFilter,
    reply: FastifyReply,
  ): Promise<void> {
    for (const field of ['thread', 'parent', 'taken_by', 'taken', 'trigger', 'min_seq'] as const)
      if (query[field] !== undefined)
        throw invalidField(field, 'belongs to one namespace; name it instead of a pattern');
    if (query.order === 'id') throw invalidField('order', 'must be -commit_seq with a pattern');
    const patterns = this.authorizer.namespacesOf(access, ['GET']);
    const { objects, next, failures } = await this.engine.pools.list(
      {
        patterns,
        before: placeOf(query.cursor),
        limit: query.limit ?? LIMITS.pageRowsDefault,
        ...filter,
      },
      readOptions(access, query),
    );
    const runs = objects
      .flatMap((json) => StoredRun.parse(json) ?? [])
      .filter((run) => stillMatches(run, filter));
    this.authorizer.countFound(
      access,
      patterns,
      runs.map(({ namespace }) => namespace),
    );
    const json = `[${runs.map((run) => runJson(run)).join(',')}]`;
    const cursor = next?.join('.');
    if (failures.size > 0)
      throw incomplete(failures, { runs: parseExactJson(json) as object[], next_cursor: cursor });
    if (cursor !== undefined) reply.header('x-next-cursor', cursor);
    sendJsonOfGroups(reply, json);
  }
}

/** Programs take the status 200 for the runs of all namespaces, so a result that may lack some is part of an error. */
function incomplete(failures: ReadonlyMap<GroupId, StateError>, found: ErrorExtras): StateError {
  const groups = [...failures.keys()];
  const { code, message, extras } = failures.values().next().value as StateError;
  return new StateError(code, `The runs of group ${groups.join(', ')} are missing. ${message}`, {
    ...extras,
    unreachable_groups: groups,
    ...found,
  });
}

/** A cursor only selects where a page begins, so it needs no protection. */
function placeOf(cursor: string | undefined): readonly number[] | undefined {
  if (cursor === undefined) return undefined;
  const place = cursor.split('.').map(Number);
  if (LIST_CURSOR.test(cursor) && (place.at(-1) as number) <= LAST_OPERATION) return place;
  throw invalidField('cursor', 'must be the X-Next-Cursor of the previous page');
}

const changedMs = (run: StoredRun): number => Date.parse(run.meta['ts'] as string);

function isInPeriod(run: StoredRun, { sinceMs = 0, untilMs = Infinity }: RunFilter): boolean {
  return changedMs(run) >= sinceMs && changedMs(run) < untilMs;
}

/** A run can change between the search of the index and its read. */
function stillMatches(run: StoredRun, filter: RunFilter): boolean {
  const { status = run.status, agent = run.name('agent') } = filter;
  return run.status === status && run.name('agent') === agent && isInPeriod(run, filter);
}
