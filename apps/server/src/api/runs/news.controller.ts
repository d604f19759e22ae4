import { Controller, Inject } from '@nestjs/common';
import { ApiProperty, ApiTags, PickType } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { LIMITS, matchesPattern } from '#contracts';
import type { Engine, NewsCursor } from '#replication';
import { Authorizer, permittedWaitMs } from '../../auth';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { invalidField } from '../../http/errors';
import { dataNamespaceError } from '../../http/identifiers';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { ClaimDto } from '../claims/claim.dto';
import { Route } from '../openapi';
import { Field, OptionalField, rule, TEXT } from '../requests/fields';
import { NoParameters } from '../requests/parameters';
import { WaitingRequests } from '../requests/waiting-requests';
import { RUN_NAME } from './runs.dto';

/** Each group with its commit position, such as `1.204_2.17`. */
const NEWS_CURSOR = /^(\d{1,9}\.\d{1,15}(_|$))*$/;

const NAMESPACES = rule({ type: [String], maxItems: LIMITS.newsNamespaces }, (value) =>
  Array.isArray(value) && value.length <= LIMITS.newsNamespaces && !value.some(dataNamespaceError)
    ? undefined
    : `must be a list of at most ${LIMITS.newsNamespaces} namespaces`,
);

class NewsDto extends PickType(ClaimDto, ['wait_seconds']) {
  @Field(RUN_NAME, { example: 'f3a9c1', description: 'The header Run-Listener of the claims' })
  listener!: string;

  @OptionalField(TEXT, { description: 'cursor of the previous response' })
  cursor?: string | null;

  @OptionalField(NAMESPACES, { description: 'The namespaces in which the worker has runs' })
  namespaces?: readonly string[] | null;
}

class ChangedObjectView {
  @ApiProperty({ example: 't/eu/acme' })
  namespace!: string;

  @ApiProperty({ example: 'runs/run/message-1' })
  id!: string;
}

class NewsView {
  @ApiProperty({ example: '1.204' })
  cursor!: string;

  @ApiProperty({
    type: [ChangedObjectView],
    description: 'Changed objects with the tag stopping, or with this listener',
  })
  objects!: readonly ChangedObjectView[];

  @ApiProperty({
    example: false,
    description: 'Earlier changes may be missing: query the namespaces for such objects',
  })
  missed!: boolean;

  @ApiProperty({
    type: [String],
    example: [],
    description: 'The namespaces that this region no longer serves',
  })
  elsewhere!: readonly string[];
}

/** One request replaces the two watches that a worker would need in each namespace. */
@ApiTags('runs')
@Controller()
export class NewsController {
  private readonly waiting: WaitingRequests;

  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) config: ServerConfig,
    private readonly authorizer: Authorizer,
  ) {
    this.waiting = new WaitingRequests(config, 'requests for news', 'send wait_seconds=0');
  }

  @Route('POST /v1/:ns/runs/news', {
    capability: 'GET',
    takesPattern: true,
    metric: 'run_news',
    body: NewsDto,
    query: NoParameters,
    summary: 'Wait for stops of runs and for the outcomes of their waits, in all namespaces of a pattern',
    response: NewsView,
    errors: ['too_many_watchers', 'not_ready'],
  })
  async news({ access, body }: HttpRequest<NewsDto>, reply: FastifyReply): Promise<NewsView> {
    const patterns = this.authorizer.namespacesOf(access, ['GET']);
    const request = {
      patterns,
      listener: body.listener,
      cursor: cursorOf(body.cursor ?? ''),
      namespaces: body.namespaces?.filter((ns) => matchesPattern(ns, patterns)) ?? [],
      waitMs: permittedWaitMs(access, (body.wait_seconds ?? 0) * 1_000),
    };
    const revoked = this.authorizer.whileAuthorized(reply.request, { patterns });
    const leave = request.waitMs > 0 ? this.waiting.enter(access.capability?.owner) : undefined;
    const ended = new AbortController();
    reply.raw.on('close', () => ended.abort());
    revoked.addEventListener('abort', () => ended.abort());
    const { cursor, objects, isMissed, elsewhere } = await this.engine.pools
      .news(request, ended.signal)
      .finally(leave);
    revoked.throwIfAborted();
    return {
      cursor: Object.entries(cursor)
        .map((position) => position.join('.'))
        .join('_'),
      objects: objects.map(({ ns, id }) => ({ namespace: ns, id })),
      missed: isMissed,
      elsewhere,
    };
  }
}

function cursorOf(text: string): NewsCursor {
  if (!NEWS_CURSOR.test(text)) throw invalidField('cursor', 'must be the cursor of the previous response');
  const positions = text.split('_').filter(Boolean);
  return Object.fromEntries(positions.map((position) => position.split('.').map(Number))) as NewsCursor;
}
