import { ApiProperty } from '@nestjs/swagger';
import { NAMESPACE_PATTERN } from '#contracts';
import type { ConflictResolution } from '#replication';
import { ObjectView } from '../objects/object.view';
import { Field, oneOf, OptionalField } from '../requests/fields';
import { IdPageParameters, POSITION, PositionField, TimeField } from '../requests/parameters';

function namespaceError(value: unknown): string | undefined {
  return typeof value === 'string' && NAMESPACE_PATTERN.test(value)
    ? undefined
    : 'must be the name of a namespace, for example agent://demo';
}

/** Query parameters of a diff. */
export class DiffParameters extends IdPageParameters {
  @PositionField('Commit position of the objects in before; 0 for an empty namespace', POSITION)
  from_seq?: number;

  @TimeField('from_seq')
  from?: string;

  @PositionField('Commit position of the objects in after; the present if omitted', POSITION)
  to_seq?: number;

  @TimeField('to_seq')
  to?: string;

  @OptionalField(namespaceError, {
    description: 'Namespace of the objects in after',
    example: 'agent://retry',
  })
  with?: string;
}

/** An entry of a diff; used only for the documentation. */
export class DifferenceView {
  @ApiProperty({ example: 'task-1' })
  id!: string;

  @ApiProperty({ enum: ['added', 'changed', 'removed'] })
  change!: string;

  @ApiProperty({ type: ObjectView, nullable: true })
  before!: ObjectView;

  @ApiProperty({ type: ObjectView, nullable: true })
  after!: ObjectView;
}

export class PositionView {
  @ApiProperty({ type: 'integer', example: 12 })
  commit_seq!: number;

  @ApiProperty({ type: String, nullable: true, description: 'null if the history does not contain the time' })
  ts!: string | null;
}

class OriginView {
  @ApiProperty({ example: 'agent://demo' })
  ns!: string;

  @ApiProperty({ type: 'integer', description: 'Commit position of the origin that was copied' })
  at_seq!: number;

  @ApiProperty({ type: 'integer', description: 'First commit position of the fork' })
  commit_seq!: number;
}

export class TimelineView {
  @ApiProperty({ description: 'The first change at which the namespace can be read' })
  oldest!: PositionView;

  @ApiProperty({ description: 'The last change; position 0 if there was none' })
  newest!: PositionView;

  @ApiProperty({ description: 'The requested moment, or the present' })
  at!: PositionView;

  @ApiProperty({ required: false, description: 'Set if the namespace is a fork' })
  forked_from?: OriginView;
}

export class ForkDto {
  @Field(namespaceError, { description: 'Name of the new namespace', example: 'agent://retry' })
  to!: string;

  @PositionField('Commit position to copy; the present if omitted', POSITION)
  at_seq?: number | null;

  @TimeField('at_seq')
  at?: string | null;
}

export class ForkView extends OriginView {
  @ApiProperty({ description: 'The origin' })
  from!: string;

  @ApiProperty({ type: 'integer' })
  objects!: number;

  @ApiProperty({ type: 'integer' })
  streams!: number;
}

const RESOLUTIONS = ['fail', 'ours', 'theirs'] as const;

export class MergeDto {
  @Field(namespaceError, { description: 'A fork of this namespace', example: 'agent://retry' })
  from!: string;

  @OptionalField(oneOf(RESOLUTIONS), { default: 'fail', description: 'theirs is the fork' })
  on_conflict?: ConflictResolution | null;
}

export class MergeView {
  @ApiProperty({ type: 'integer', description: 'Commit position of all changes' })
  commit_seq!: number;

  @ApiProperty({ type: 'integer' })
  added!: number;

  @ApiProperty({ type: 'integer' })
  changed!: number;

  @ApiProperty({ type: 'integer' })
  removed!: number;

  @ApiProperty({ type: 'integer', description: 'Conflicts that on_conflict resolved' })
  conflicts!: number;

  @ApiProperty({
    type: 'integer',
    required: false,
    description: 'Created, changed and deleted streams; absent for 0',
  })
  streams?: number;
}
