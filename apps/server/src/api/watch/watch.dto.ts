import { IntersectionType } from '@nestjs/swagger';
import { LIMITS, type Tags } from '#contracts';
import { tagsError } from '#state-machine';
import { invalidField } from '../../http/errors';
import { dataNamespaceError, idError } from '../../http/identifiers';
import { validatorOf } from '../../pipeline';
import { LiveFilterDto } from '../query/live-filter';
import { Field, listOf, nested, OptionalField, SWITCH, TEXT, wholeNumber } from '../requests/fields';

const POSITION = wholeNumber(0, Number.MAX_SAFE_INTEGER - 1);

/** Parameters that say where a watch starts. */
export class StartParameters {
  @OptionalField(POSITION, { description: 'First commit position to send, inclusive', example: 1 })
  from_commit?: number;

  @OptionalField(SWITCH, { description: 'Send the current state first; cannot be combined with from_commit' })
  initial?: boolean;
}

/** Query parameters of a watch. */
export class WatchParameters extends StartParameters {
  @OptionalField(TEXT, { description: 'Prefix of the object ids', example: 'task-' })
  prefix?: string;

  @OptionalField(TEXT, { description: 'Type of the objects', example: 'task' })
  type?: string;

  /** All parameters such as `tag.priority=high`. */
  @OptionalField(tagsError, false)
  'tag.'?: Tags;
}

/** Body of a live query. It may also contain the parameters for its start. */
export class LiveQueryDto extends IntersectionType(LiveFilterDto, StartParameters) {}

/** One watch of a combined stream. */
export class CombinedWatchDto {
  @Field(idError, { description: 'Value of the event field of its events', example: 'tasks' })
  name!: string;

  @Field(dataNamespaceError, { example: 'agent://demo' })
  ns!: string;

  @OptionalField(nested(LiveFilterDto))
  filter?: LiveFilterDto | null;

  @OptionalField(POSITION, { description: 'Commit position to resume after' })
  after?: number | null;

  @OptionalField(SWITCH, { description: 'Send the current state first; cannot be combined with after' })
  initial?: boolean | null;
}

/** Body of a request for a combined stream. */
export class CombinedWatchesDto {
  @Field(listOf('watches', LIMITS.combinedWatches), { type: [CombinedWatchDto] })
  watches!: readonly CombinedWatchDto[];
}

/** Validates the watches of a combined stream. Errors name the JSON path, for instance `watches[3].name`. */
export function checkWatches({ watches }: CombinedWatchesDto): void {
  const names = new Map<string, number>();
  watches.forEach((watch: unknown, at) => {
    const path = `watches[${at}]`;
    const { name, after, initial } = validatorOf(CombinedWatchDto).read(watch, path);
    if (initial === true && typeof after === 'number')
      throw invalidField(`${path}.initial`, 'cannot be combined with after');
    const same = names.get(name);
    if (same !== undefined) throw invalidField(`${path}.name`, `duplicates the name of watches[${same}]`);
    names.set(name, at);
  });
}
