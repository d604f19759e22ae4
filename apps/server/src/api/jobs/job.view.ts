import { ApiProperty } from '@nestjs/swagger';
import type { JobState } from '#replication';

/** Background work of this node that is running, waiting or failing. */
export class JobView {
  @ApiProperty({ example: 'namespace_move', description: 'The kind of work' })
  name!: string;

  @ApiProperty({
    type: String,
    nullable: true,
    example: 'agent://demo',
    description: 'The group or namespace; null for work of the whole node',
  })
  key!: string | null;

  @ApiProperty({ type: String, enum: ['running', 'waiting', 'failing'], example: 'waiting' })
  state!: JobState;

  @ApiProperty({
    type: String,
    nullable: true,
    example: 'group 1 has no leader',
    description: 'The cause of a wait; null in the other states',
  })
  reason!: string | null;

  @ApiProperty({ type: String, nullable: true, example: 'copying from group 1 to group 2' })
  progress!: string | null;

  @ApiProperty({
    type: String,
    nullable: true,
    example: null,
    description:
      'The last error, until an attempt succeeds. Quoted text, such as the id of an object, is left out',
  })
  last_error!: string | null;
}
