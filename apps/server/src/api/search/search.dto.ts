import { ApiProperty, PickType } from '@nestjs/swagger';
import { IsBoolean, IsOptional } from 'class-validator';
import { isVector, LIMITS, VECTOR_METRICS, type VectorMetric } from '#contracts';
import { ObjectView } from '../objects/object.view';
import { LiveFilterDto, strictFilterError } from '../query/live-filter';
import { QueryDto, TRUE_OR_FALSE } from '../query/query.dto';
import { Valid, wholeNumber } from '../requests/validation';
import { vectorFieldError } from './search-settings.dto';

/** The vector field that a search names; used only for the documentation. */
class VectorFieldDto {
  @ApiProperty({ type: String, example: '$.embedding' })
  path!: string;

  @ApiProperty({ required: false, type: String, enum: VECTOR_METRICS, default: 'cosine' })
  metric?: VectorMetric | null;
}

/** Body of a search. */
export class SearchDto extends PickType(QueryDto, ['fields']) {
  @ApiProperty({ required: false, type: String, description: 'Words to find', example: 'peanut allergy' })
  @IsOptional()
  @Valid(textError)
  text?: string | null;

  @ApiProperty({ required: false, type: [Number], description: 'The embedding of the query' })
  @IsOptional()
  @Valid((value) => (isVector(value) ? undefined : 'must be a list of numbers that fit 32-bit floats'))
  vector?: readonly number[] | null;

  @ApiProperty({
    required: false,
    type: VectorFieldDto,
    description: 'For a namespace without a vector field in its settings',
  })
  @IsOptional()
  @Valid(vectorFieldError)
  vector_field?: VectorFieldDto | null;

  @ApiProperty({ required: false, type: LiveFilterDto, description: 'Conditions that results must match' })
  @IsOptional()
  @Valid(strictFilterError)
  filter?: LiveFilterDto | null;

  @ApiProperty({
    required: false,
    type: 'integer',
    minimum: 1,
    maximum: LIMITS.pageRows,
    default: LIMITS.searchHitsDefault,
  })
  @IsOptional()
  @Valid(wholeNumber(1, LIMITS.pageRows))
  limit?: number | null;

  @ApiProperty({ required: false, type: 'boolean', description: 'Add fragments that mark matching words' })
  @IsOptional()
  @IsBoolean(TRUE_OR_FALSE)
  highlight?: boolean | null;

  @ApiProperty({ required: false, type: 'boolean', description: 'Add the parts of each score' })
  @IsOptional()
  @IsBoolean(TRUE_OR_FALSE)
  explain?: boolean | null;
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
