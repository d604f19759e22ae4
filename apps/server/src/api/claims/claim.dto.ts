import { ApiProperty, PickType } from '@nestjs/swagger';
import { IsOptional } from 'class-validator';
import { LIMITS } from '#contracts';
import { LeaseFields } from '../leases/leases.controller';
import { LiveFilterDto, strictFilterError } from '../query/live-filter';
import { Valid, wholeNumber } from '../requests/validation';

export class ClaimDto extends PickType(LeaseFields, ['owner', 'ttl']) {
  @ApiProperty({
    required: false,
    type: LiveFilterDto,
    description: 'Conditions of the objects. Default: all objects',
  })
  @IsOptional()
  @Valid(strictFilterError)
  filter?: LiveFilterDto | null;

  @ApiProperty({
    required: false,
    type: 'integer',
    minimum: 1,
    maximum: LIMITS.claimObjects,
    default: 1,
    description: 'Maximum number of objects',
  })
  @IsOptional()
  @Valid(wholeNumber(1, LIMITS.claimObjects))
  limit?: number | null;

  @ApiProperty({
    required: false,
    type: 'integer',
    minimum: 0,
    maximum: LIMITS.claimWaitSeconds,
    default: 0,
    example: 0,
    description: 'Time to wait for an object if none is free',
  })
  @IsOptional()
  @Valid(wholeNumber(0, LIMITS.claimWaitSeconds))
  wait_seconds?: number | null;
}
