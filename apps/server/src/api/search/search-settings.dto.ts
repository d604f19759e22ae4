import { ApiProperty } from '@nestjs/swagger';
import { IsOptional } from 'class-validator';
import { LIMITS, type SearchSettings, VECTOR_METRICS, type VectorMetric } from '#contracts';
import { parseSingularPath } from '#state-machine';
import { pathsError } from '../query/query.dto';
import { FastValidator, Valid, wholeNumber } from '../requests/validation';

const VECTOR = new FastValidator(
  { path: vectorPathError, dimensions: wholeNumber(1, LIMITS.vectorDimensions), metric: metricError },
  ['path', 'dimensions'],
);

/** Validates the vector field that a search names. */
export const vectorFieldError = new FastValidator({ path: vectorPathError, metric: metricError }, ['path'])
  .nested;

/** The searchable fields of a namespace. */
export class SearchSettingsDto {
  @ApiProperty({
    required: false,
    type: [String],
    example: ['$.text'],
    description: 'JSON paths whose strings are searchable; default: the whole body',
  })
  @IsOptional()
  @Valid(pathsError)
  text?: readonly string[] | null;

  @ApiProperty({
    selfRequired: false,
    type: 'object',
    additionalProperties: true,
    example: { path: '$.embedding', dimensions: 384, metric: 'cosine' },
    description: `The vector field: path, dimensions, and metric (${VECTOR_METRICS.join(', ')})`,
  })
  @IsOptional()
  @Valid(VECTOR.nested)
  vector?: {
    readonly path: string;
    readonly dimensions: number;
    readonly metric?: VectorMetric | null;
  } | null;
}

/** Validates a {@link SearchSettingsDto} inside the settings of a namespace. */
export const searchSettingsError = new FastValidator({ text: pathsError, vector: VECTOR.nested }).nested;

/** Converts validated settings for the engine. */
export function searchSettingsOf({ text, vector }: SearchSettingsDto): SearchSettings {
  if (!vector) return { text: text ?? undefined };
  const { path, dimensions, metric } = vector;
  return { text: text ?? undefined, vector: { path, dimensions, metric: metric ?? 'cosine' } };
}

function metricError(value: unknown): string | undefined {
  return VECTOR_METRICS.includes(value as VectorMetric)
    ? undefined
    : `must be one of ${VECTOR_METRICS.join(', ')}`;
}

function vectorPathError(value: unknown): string | undefined {
  const parsed = pathsError([value]) === undefined ? parseSingularPath(value as string) : undefined;
  const isMember = parsed?.kind === 'path' && typeof parsed.path.at(-1) === 'string';
  return isMember ? undefined : 'must be a JSONPath that ends with a member name, such as $.embedding';
}
