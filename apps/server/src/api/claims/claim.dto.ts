import { PickType } from '@nestjs/swagger';
import { LIMITS } from '#contracts';
import { LeaseFields } from '../leases/leases.controller';
import { LiveFilterDto, strictFilterError } from '../query/live-filter';
import { OptionalField, SWITCH, wholeNumber } from '../requests/fields';

export class ClaimDto extends PickType(LeaseFields, ['owner', 'ttl']) {
  @OptionalField(strictFilterError, {
    type: LiveFilterDto,
    description: 'Conditions of the objects. Default: all objects',
  })
  filter?: LiveFilterDto | null;

  @OptionalField(wholeNumber(1, LIMITS.claimObjects), {
    default: 1,
    description: 'Maximum number of objects',
  })
  limit?: number | null;

  @OptionalField(wholeNumber(0, LIMITS.claimWaitSeconds), {
    default: 0,
    example: 0,
    description: 'Time to wait for an object if none is free',
  })
  wait_seconds?: number | null;

  @OptionalField(SWITCH, {
    default: false,
    description: 'Objects take turns, instead of the lowest id first',
  })
  fair?: boolean | null;
}
