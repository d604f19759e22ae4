import { ApiHideProperty, ApiProperty, IntersectionType } from '@nestjs/swagger';
import { IsBoolean, IsOptional } from 'class-validator';
import { LIMITS, type Tags } from '#contracts';
import { tagsError } from '#state-machine';
import { invalidField, invalidFields } from '../../http/errors';
import { dataNamespaceError, idError } from '../../http/identifiers';
import { LiveFilterDto, liveFilterError } from '../query/live-filter';
import { FastValidator, Valid, wholeNumber } from '../requests/validation';

const POSITION = wholeNumber(0, Number.MAX_SAFE_INTEGER - 1);
const TRUE_OR_FALSE = { message: 'must be true or false' };

/** Parameters that say where a watch starts. */
export class StartParameters {
  @ApiProperty({
    required: false,
    type: 'integer',
    description: 'First commit position to send, inclusive',
    example: 1,
  })
  @IsOptional()
  @Valid(POSITION)
  from_commit?: number;

  @ApiProperty({
    required: false,
    description: 'Send the current state first; cannot be combined with from_commit',
  })
  @IsOptional()
  @IsBoolean(TRUE_OR_FALSE)
  initial?: boolean;
}

/** Query parameters of a watch. */
export class WatchParameters extends StartParameters {
  @ApiProperty({ required: false, description: 'Prefix of the object ids', example: 'task-' })
  @IsOptional()
  prefix?: string;

  @ApiProperty({ required: false, description: 'Type of the objects', example: 'task' })
  @IsOptional()
  type?: string;

  /** All parameters such as `tag.priority=high`. */
  @ApiHideProperty()
  @IsOptional()
  @Valid(tagsError)
  'tag.'?: Tags;
}

/** Body of a live query. It may also contain the parameters for its start. */
export class LiveQueryDto extends IntersectionType(LiveFilterDto, StartParameters) {}

/** One watch of a combined stream. */
export class CombinedWatchDto {
  @ApiProperty({ description: 'Value of the event field of its events', example: 'tasks' })
  name!: string;

  @ApiProperty({ example: 'agent://demo' })
  ns!: string;

  @ApiProperty({ required: false, type: LiveFilterDto })
  filter?: LiveFilterDto | null;

  @ApiProperty({ required: false, type: 'integer', description: 'Commit position to resume after' })
  after?: number | null;

  @ApiProperty({
    required: false,
    type: 'boolean',
    description: 'Send the current state first; cannot be combined with after',
  })
  initial?: boolean | null;
}

/** Body of a request for a combined stream. */
export class CombinedWatchesDto {
  @ApiProperty({ type: [CombinedWatchDto], minItems: 1, maxItems: LIMITS.combinedWatches })
  @Valid(watchesError)
  watches!: readonly CombinedWatchDto[];
}

const WATCH = new FastValidator(
  {
    name: idError,
    ns: dataNamespaceError,
    filter: liveFilterError,
    after: POSITION,
    initial: (value) => (typeof value === 'boolean' ? undefined : TRUE_OR_FALSE.message),
  },
  ['name', 'ns'],
);

type Fields = Readonly<Record<string, unknown>>;

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function watchesError(watches: unknown): string | undefined {
  return Array.isArray(watches) && watches.length >= 1 && watches.length <= LIMITS.combinedWatches
    ? undefined
    : `must be a list of 1 to ${LIMITS.combinedWatches} watches`;
}

/** Validates the watches of a combined stream. Errors name the JSON path, for instance `watches[3].name`. */
export function checkWatches({ watches }: CombinedWatchesDto): void {
  const names = new Map<string, number>();
  watches.forEach((watch: unknown, at) => {
    const path = `watches[${at}]`;
    if (!isObject(watch)) throw invalidField(path, 'must be a JSON object');
    const errors = WATCH.errors(watch);
    if (errors.length > 0)
      throw invalidFields(errors.map(({ field, reason }) => ({ field: `${path}.${field}`, reason })));
    const { name, after, initial } = watch as unknown as CombinedWatchDto;
    if (initial === true && typeof after === 'number')
      throw invalidField(`${path}.initial`, 'cannot be combined with after');
    const same = names.get(name);
    if (same !== undefined) throw invalidField(`${path}.name`, `duplicates the name of watches[${same}]`);
    names.set(name, at);
  });
}
