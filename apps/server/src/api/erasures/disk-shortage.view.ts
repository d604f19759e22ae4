import { ApiProperty } from '@nestjs/swagger';
import type { Shortage } from '#replication';

/** A disk without room for the copy that some work needs. */
export class DiskShortageView {
  @ApiProperty({ type: String, enum: ['move', 'index', 'erasure'] })
  work!: Shortage['work'];

  @ApiProperty({ example: 'node-2' })
  node_id!: string;

  @ApiProperty({ type: 'integer', description: 'The additional free space with which the work continues' })
  missing_bytes!: number;
}

/** Returns `undefined` without a shortage, so that the field is absent. */
export function shortageViews(shortages: readonly Shortage[]): readonly DiskShortageView[] | undefined {
  if (shortages.length === 0) return undefined;
  return shortages.map(({ work, node, missingBytes }) => ({
    work,
    node_id: node,
    missing_bytes: missingBytes,
  }));
}
