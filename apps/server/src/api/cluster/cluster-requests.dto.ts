import { ApiProperty } from '@nestjs/swagger';
import { IsOptional } from 'class-validator';
import { NAMESPACE_PATTERN } from '#contracts';
import { Valid, wholeNumber } from '../requests/validation';
import { nameError } from './node-name';

/** Group ids are 32-bit integers on the wire. */
const GROUP_ID_MAX = 0xffff_ffff;

/** Transfers the leadership of a group. */
export class TransferLeaderDto {
  @ApiProperty({ type: 'integer', minimum: 0, maximum: GROUP_ID_MAX, example: 1 })
  @Valid(wholeNumber(0, GROUP_ID_MAX))
  group_id!: number;

  @ApiProperty({ example: 'node-2', description: 'The new leader; must be a voter of the group' })
  @Valid(nameError)
  node_id!: string;
}

/** Moves a namespace within its placement. */
export class MoveNamespaceDto {
  @ApiProperty({ example: 'agent://demo' })
  @Valid((value) =>
    typeof value === 'string' && NAMESPACE_PATTERN.test(value)
      ? undefined
      : 'must be the name of a namespace',
  )
  ns!: string;

  @ApiProperty({ type: 'integer', minimum: 1, maximum: GROUP_ID_MAX, example: 2 })
  @Valid(wholeNumber(1, GROUP_ID_MAX))
  group_id!: number;
}

/** Request for the settings of a new node. */
export class NewNodeDto {
  @ApiProperty({ required: false, type: String, example: 'node-4', description: 'Id of the new node' })
  @IsOptional()
  @Valid(nameError)
  node_id?: string | null;

  @ApiProperty({
    required: false,
    type: String,
    example: 'eu-west-1',
    description: 'Region of the new node',
  })
  @IsOptional()
  @Valid(nameError)
  region?: string | null;
}
