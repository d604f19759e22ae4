import { LIMITS, type SearchSettings, VECTOR_METRICS, type VectorMetric } from '#contracts';
import { parseSingularPath } from '#state-machine';
import { pathsError } from '../query/query.dto';
import { Field, nested, oneOf, OptionalField, wholeNumber } from '../requests/fields';

/** The vector field that a search names. */
export class VectorFieldDto {
  @Field(vectorPathError, { example: '$.embedding' })
  path!: string;

  @OptionalField(oneOf(VECTOR_METRICS), { default: 'cosine' })
  metric?: VectorMetric | null;
}

class VectorSettingsDto extends VectorFieldDto {
  @Field(wholeNumber(1, LIMITS.vectorDimensions))
  dimensions!: number;
}

/** The searchable fields of a namespace. */
export class SearchSettingsDto {
  @OptionalField(pathsError, {
    type: [String],
    example: ['$.text'],
    description: 'JSON paths whose strings are searchable; default: the whole body',
  })
  text?: readonly string[] | null;

  @OptionalField(nested(VectorSettingsDto), {
    nullable: true,
    example: { path: '$.embedding', dimensions: 384, metric: 'cosine' },
  })
  vector?: VectorSettingsDto | null;
}

/** Converts validated settings for the engine. */
export function searchSettingsOf({ text, vector }: SearchSettingsDto): SearchSettings {
  if (!vector) return { text: text ?? undefined };
  const { path, dimensions, metric } = vector;
  return { text: text ?? undefined, vector: { path, dimensions, metric: metric ?? 'cosine' } };
}

function vectorPathError(value: unknown): string | undefined {
  const parsed = pathsError([value]) === undefined ? parseSingularPath(value as string) : undefined;
  const isMember = parsed?.kind === 'path' && typeof parsed.path.at(-1) === 'string';
  return isMember ? undefined : 'must be a JSONPath that ends with a member name, such as $.embedding';
}
