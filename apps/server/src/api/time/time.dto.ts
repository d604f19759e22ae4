import { ApiProperty } from '@nestjs/swagger';
import { IsOptional } from 'class-validator';
import { NAMESPACE_PATTERN } from '#contracts';
import { ObjectView } from '../objects/object.view';
import { IdPageParameters, POSITION, PositionField, TimeField } from '../parameters';
import { Valid } from '../validation';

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

  @ApiProperty({
    required: false,
    description: 'Namespace of the objects in after',
    example: 'agent://retry',
  })
  @IsOptional()
  @Valid(namespaceError)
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

export class TimelineView {
  @ApiProperty({ description: 'The first change at which the namespace can be read' })
  oldest!: PositionView;

  @ApiProperty({ description: 'The last change; position 0 if there was none' })
  newest!: PositionView;

  @ApiProperty({ description: 'The requested moment, or the present' })
  at!: PositionView;
}
