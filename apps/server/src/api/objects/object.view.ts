import { ApiProperty, ApiPropertyOptional, IntersectionType, PartialType, PickType } from '@nestjs/swagger';

/** An object in a response. Used only for the documentation, because responses are stored bytes. */
export class ObjectView {
  @ApiProperty({ example: 'task-1' })
  id!: string;

  @ApiProperty({ example: 'agent://demo' })
  ns!: string;

  @ApiProperty({ example: 'task' })
  type!: string;

  @ApiProperty({
    description: 'Any JSON value',
    example: { status: 'running', progress: 0.1 },
    type: Object,
    nullable: true,
  })
  body!: unknown;

  @ApiProperty({ type: 'object', additionalProperties: { type: 'string' }, example: { priority: 'high' } })
  tags!: Readonly<Record<string, string>>;

  @ApiProperty({ required: false, type: 'integer', example: 3600 })
  ttl_seconds?: number;

  @ApiProperty({ required: false, format: 'date-time', example: '2026-11-23T10:00:00.000Z' })
  expires_at?: string;

  @ApiProperty({ type: [String], example: [] })
  parents!: readonly string[];

  @ApiProperty({ description: 'Hex digest of the content and the parents' })
  commit!: string;

  @ApiProperty({
    type: 'integer',
    example: 12,
    description: 'Commit position of this version; also the ETag',
  })
  commit_seq!: number;

  @ApiProperty({
    type: 'integer',
    example: 12,
    description: 'Commit position at which the object was created',
  })
  created_seq!: number;

  @ApiPropertyOptional({
    type: 'integer',
    description: 'Orders the versions of a merge by their commits in the fork; absent for 0',
  })
  merge_order?: number;

  @ApiPropertyOptional({
    format: 'date-time',
    example: '2026-11-23T09:00:00.000Z',
    description: 'Time at which the object was created; absent if an earlier release wrote this version',
  })
  created_at?: string;

  @ApiPropertyOptional({
    format: 'date-time',
    example: '2026-11-23T09:05:00.000Z',
    description: 'The object cannot be claimed before this time',
  })
  not_before?: string;

  @ApiPropertyOptional({
    type: 'integer',
    example: 1,
    description: 'Number of claims; absent if the object was never claimed',
  })
  attempts?: number;

  @ApiPropertyOptional({
    example: 'planner',
    description: 'Author of this version: the sub or jti of the token, or X-Actor on a server without keys',
  })
  by?: string;

  @ApiPropertyOptional({ description: 'The traceparent header of the write' })
  trace?: string;

  @ApiPropertyOptional({ description: 'The trigger whose run has written this version with its lease' })
  trigger?: string;

  @ApiProperty({ format: 'date-time', example: '2026-11-23T09:00:00.000Z' })
  ts!: string;
}

/** An object returned by a write. A token without `GET` receives only `id`, `ns` and `commit_seq`. */
export class WrittenView extends IntersectionType(
  PartialType(ObjectView),
  PickType(ObjectView, ['id', 'ns', 'commit_seq']),
) {}

/** One version in an object's history: the object at that position, or its deletion. */
export class VersionView extends PartialType(ObjectView) {
  @ApiProperty({ required: false, description: 'true if the object was deleted or expired' })
  deleted?: boolean;

  @ApiProperty({ required: false, enum: ['delete', 'expired'], description: 'Only with deleted' })
  reason?: string;
}
