import { ApiProperty, PickType } from '@nestjs/swagger';
import { LIMITS } from '#contracts';
import { readVector } from '#search';
import { ObjectView } from '../objects/object.view';
import { LiveFilterDto, strictFilterError } from '../query/live-filter';
import { QueryDto } from '../query/query.dto';
import { nested, OptionalField, SWITCH, wholeNumber } from '../requests/fields';
import { VectorFieldDto } from './search-settings.dto';

/** Body of a search. */
export class SearchDto extends PickType(QueryDto, ['fields']) {
  @OptionalField(textError, { type: String, description: 'Words to find', example: 'peanut allergy' })
  text?: string | null;

  @OptionalField(vectorError, {
    oneOf: [
      { type: 'array', items: { type: 'number' } },
      { type: 'string', format: 'byte' },
    ],
    description: 'The embedding of the query: numbers, or base64 of little-endian 32-bit floats',
  })
  vector?: readonly number[] | string | null;

  @OptionalField(SWITCH, {
    description: 'Find the nearest vectors for certain; default: if they fit into memory',
  })
  exact?: boolean | null;

  @OptionalField(nested(VectorFieldDto), {
    description: 'For a namespace without a vector field in its settings',
  })
  vector_field?: VectorFieldDto | null;

  @OptionalField(strictFilterError, {
    type: LiveFilterDto,
    description: 'Conditions that results must match',
  })
  filter?: LiveFilterDto | null;

  @OptionalField(wholeNumber(1, LIMITS.pageRows), { default: LIMITS.searchHitsDefault })
  limit?: number | null;

  @OptionalField(SWITCH, { description: 'Add fragments that mark matching words' })
  highlight?: boolean | null;

  @OptionalField(SWITCH, { description: 'Add the parts of each score' })
  explain?: boolean | null;
}

function vectorError(value: unknown): string | undefined {
  return readVector(value)
    ? undefined
    : 'must be a list of numbers that fit 32-bit floats, or base64 of such floats';
}

function textError(value: unknown): string | undefined {
  return typeof value === 'string' && value.length <= LIMITS.searchTextCharacters
    ? undefined
    : `must be a string of at most ${LIMITS.searchTextCharacters} characters`;
}

/** A result of a search; used only for the documentation. */
export class HitView {
  @ApiProperty({ example: 0.82, description: 'Higher is better' })
  score!: number;

  @ApiProperty({ type: ObjectView, description: 'Without its vector, unless fields names it' })
  object!: ObjectView;

  @ApiProperty({ required: false, type: [String], example: ['allergic to <mark>peanuts</mark>'] })
  highlights?: readonly string[];

  @ApiProperty({
    selfRequired: false,
    type: 'object',
    additionalProperties: true,
    example: { text: { score: 7.1, contribution: 0.4 } },
  })
  explanation?: object;
}
