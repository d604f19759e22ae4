import { Controller, Inject } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { LIMITS, NAMESPACE_PATTERN, type NamespacePattern, type NamespaceTotals } from '#contracts';
import type { Engine } from '#replication';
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
    if (page.next !== undefined) reply.header('x-next-cursor', Buffer.from(page.next).toString('base64url'));
    reply.code(200).send(page.namespaces.map((totals) => this.viewOf(totals)));
  }

  private viewOf({ ns, objects, bytes, historyBytes, historyFrom }: NamespaceTotals): NamespaceTotalsView {
    const settings = this.engine.namespaces.settings(ns);
    return {
      ns,
      objects,
      bytes,
      history_bytes: historyBytes ?? 0,
      history_from_seq: historyFrom ?? 1,
      history_retention_seconds: settings?.retention.seconds ?? this.config.historyRetentionSeconds,
      history_retention_bytes: settings?.historyBytes ?? this.config.historyRetentionBytes,
    };
  }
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
