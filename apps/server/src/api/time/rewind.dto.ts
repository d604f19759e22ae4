import { ApiProperty } from '@nestjs/swagger';
import { OptionalField } from '../requests/fields';
import { POSITION, TimeField } from '../requests/parameters';

export class RewindDto {
  @OptionalField(POSITION, {
    description: 'Commit position to return to; required unless at is set',
    example: 1,
  })
  at_seq?: number | null;

  @TimeField('at_seq')
  at?: string | null;
}

export class RewindView {
  @ApiProperty({ type: 'integer', description: 'Commit position to which the objects have returned' })
  at_seq!: number;

  @ApiProperty({ type: 'integer', description: 'A rewind to this commit position undoes this one' })
  undo_seq!: number;

  @ApiProperty({ type: 'integer', description: 'Commit position at which the rewind was complete' })
  commit_seq!: number;

  @ApiProperty({ type: 'integer' })
  added!: number;

  @ApiProperty({ type: 'integer' })
  changed!: number;

  @ApiProperty({ type: 'integer' })
  removed!: number;

  @ApiProperty({ type: 'integer', description: 'Objects of that moment whose time to live has ended since' })
  expired!: number;

  @ApiProperty({ type: 'integer' })
  stopped_runs!: number;

  @ApiProperty({
    type: [String],
    description: 'Streams that have changed since that moment, and stay as they are',
  })
  streams!: readonly string[];

  @ApiProperty({ description: 'Whether more streams have changed than are listed' })
  more_streams!: boolean;

  @ApiProperty({
    type: [String],
    example: ['thread/support-17'],
    description: 'Threads that stay as they are, because their earlier state needs a stream that is gone',
  })
  skipped_threads!: readonly string[];

  @ApiProperty({ description: 'Whether more threads were skipped than are listed' })
  more_skipped_threads!: boolean;
}
