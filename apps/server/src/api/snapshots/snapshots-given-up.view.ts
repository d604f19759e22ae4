import { ApiProperty } from '@nestjs/swagger';
import type { GivenUp } from '#contracts';
import { formatTime } from '#state-machine';

/** Restore points of a group that were lost because data had to leave its files. */
export class GivenUpView {
  @ApiProperty({
    type: String,
    enum: ['roll_forward', 'backup', 'snapshot'],
    description:
      'roll_forward: the moments between two named snapshots, which remain in backups; backup: the last moments before a cut of the log, which could not be uploaded; snapshot: a corrupt part, which could not be rewritten',
  })
  kind!: GivenUp['kind'];

  @ApiProperty({ type: 'integer', example: 1 })
  group_id!: number;

  @ApiProperty({
    type: String,
    format: 'date-time',
    nullable: true,
    description: 'null: the last successful upload',
  })
  from!: string | null;

  @ApiProperty({ format: 'date-time' })
  to!: string;

  @ApiProperty({ type: String, nullable: true, description: 'null unless the kind is snapshot' })
  snapshot_id!: string | null;
}

export function givenUpViews(givenUp: readonly GivenUp[] = []): readonly GivenUpView[] {
  return givenUp.map(({ kind, group, fromMs, toMs, snapshotId }) => ({
    kind,
    group_id: group,
    from: fromMs === undefined ? null : formatTime(fromMs),
    to: formatTime(toMs),
    snapshot_id: snapshotId ?? null,
  }));
}
