import { Controller, Inject } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { LIMITS, NAMESPACE_PATTERN, type NamespacePattern, StateError } from '#contracts';
import type { Engine, ListedNamespace, ListingFailure } from '#replication';
import { Authorizer } from '../../auth';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { invalidField } from '../../http/errors';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { Route } from '../openapi';
import { IdPageParameters, readOptions } from '../requests/parameters';

/** A namespace in a list. */
class NamespaceTotalsView {
  @ApiProperty({ example: 'agent://demo' })
  ns!: string;

  @ApiProperty({ type: 'integer', example: 12, description: 'Number of objects' })
  objects!: number;

  @ApiProperty({ type: 'integer', example: 4096, description: 'Size of the objects as JSON' })
  bytes!: number;

  @ApiProperty({ type: 'integer', example: 2048, description: 'The size of the history in bytes' })
  history_bytes!: number;

  @ApiProperty({
    type: 'integer',
    example: 1,
    description: 'The commit position from which the history is retained',
  })
  history_from_seq!: number;

  @ApiProperty({ type: 'integer', example: 604800, description: 'The age at which history is removed' })
  history_retention_seconds!: number;

  @ApiProperty({
    type: 'integer',
    example: 1073741824,
    description: 'The size above which the oldest history is removed',
  })
  history_retention_bytes!: number;

  @ApiProperty({
    required: false,
    example: false,
    description: 'true if its group is unavailable, so that the sizes may be outdated; otherwise absent',
  })
  unreachable?: boolean;
}

@ApiTags('objects')
@Controller()
export class NamespaceListController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    private readonly authorizer: Authorizer,
  ) {}

  @Route('GET /v1/namespaces', {
    capability: 'GET',
    metric: 'namespaces',
    query: IdPageParameters,
    summary: 'List the namespaces with objects that the token may read and this node may serve',
    response: NamespaceTotalsView,
    isArray: true,
  })
  async list(request: HttpRequest<unknown, IdPageParameters>, reply: FastifyReply): Promise<void> {
    const parameters = request.query;
    const { prefix = '', limit = LIMITS.pageRowsDefault, cursor } = parameters;
    const granted = this.authorizer.grantedNamespaces(request.access);
    const patterns = granted.flatMap((pattern) => within(pattern, prefix));
    const after = cursor === undefined ? undefined : nameOf(cursor);
    const page = await this.engine.listNamespaces(
      { patterns, after, limit },
      readOptions(request.access, parameters),
    );
    const next = page.next === undefined ? undefined : Buffer.from(page.next).toString('base64url');
    const views = page.namespaces.map((totals) => this.viewOf(totals));
    if (page.failures !== undefined) throw incompleteList(page.failures, views, next);
    if (next !== undefined) reply.header('x-next-cursor', next);
    reply.code(200).send(views);
  }

  private viewOf(listed: ListedNamespace): NamespaceTotalsView {
    const { ns, objects, bytes, historyBytes, historyFrom, isUnreachable } = listed;
    const settings = this.engine.namespaces.settings(ns);
    return {
      ns,
      objects,
      bytes,
      history_bytes: historyBytes ?? 0,
      history_from_seq: historyFrom ?? 1,
      history_retention_seconds: settings?.retention.seconds ?? this.config.historyRetentionSeconds,
      history_retention_bytes: settings?.historyBytes ?? this.config.historyRetentionBytes,
      ...(isUnreachable && { unreachable: true }),
    };
  }
}

/** Programs take the status 200 for a list of all names, so a page that may lack some is part of an error. */
function incompleteList(
  failures: readonly ListingFailure[],
  namespaces: readonly NamespaceTotalsView[],
  nextCursor: string | undefined,
): StateError {
  const groups = [...new Set(failures.map(({ group }) => group))];
  const names = failures.flatMap((failure) => failure.names).sort();
  const { code, message, extras } = (failures[0] as ListingFailure).error;
  return new StateError(code, `The list lacks the namespaces of group ${groups.join(', ')}. ${message}`, {
    ...extras,
    unreachable_groups: groups,
    unreachable_namespaces: names.slice(0, LIMITS.pageRowsDefault),
    namespaces,
    next_cursor: nextCursor,
  });
}

/** Returns the part of a pattern whose names begin with `prefix`; nothing if no namespace can have such a name. */
function within(pattern: NamespacePattern, prefix: string): readonly NamespacePattern[] {
  const { text, isPrefix } = pattern.text.startsWith(prefix) ? pattern : { text: prefix, isPrefix: true };
  const isGranted = text === pattern.text || (pattern.isPrefix && text.startsWith(pattern.text));
  return isGranted && (text === '' || NAMESPACE_PATTERN.test(text)) ? [{ text, isPrefix }] : [];
}

/** A cursor is the last name of a page. It only selects where the next one begins, so it needs no protection. */
function nameOf(cursor: string): string {
  const name = Buffer.from(cursor, 'base64url').toString();
  if (NAMESPACE_PATTERN.test(name)) return name;
  throw invalidField('cursor', 'must be the X-Next-Cursor of the previous page');
}
