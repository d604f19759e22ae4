// A field of a request is declared once. Its validation and its part of the OpenAPI document follow from that.
import { applyDecorators, type Type } from '@nestjs/common';
import { ApiProperty, type ApiPropertyOptions } from '@nestjs/swagger';
import { isBoolean, isIn, isInt, IsOptional, isString, ValidateBy } from 'class-validator';
import { type FieldRule, validatorOf } from '../../pipeline';

/** A rule with the part of the schema that it enforces. */
export type Rule = FieldRule & { readonly schema?: ApiPropertyOptions };

export const NULL_CONDITION = 'must not be null; set or omit it';

export function rule(schema: ApiPropertyOptions, check: FieldRule): Rule {
  return Object.assign((value: unknown) => check(value), { schema });
}

export const ANY_VALUE: Rule = () => undefined;
export const TEXT = rule({ type: String }, (value) => (isString(value) ? undefined : 'must be a string'));
export const SWITCH = rule({ type: 'boolean' }, (value) =>
  isBoolean(value) ? undefined : 'must be true or false',
);

/** The bounds are inclusive. */
export function wholeNumber(minimum: number, maximum: number = Number.MAX_SAFE_INTEGER): Rule {
  return rule({ type: 'integer', minimum, maximum }, (value) =>
    isInt(value) && (value as number) >= minimum && (value as number) <= maximum
      ? undefined
      : `must be a whole number from ${minimum} to ${maximum}`,
  );
}

export function oneOf(values: readonly string[]): Rule {
  const choice = values.length === 2 ? values.join(' or ') : `one of ${values.join(', ')}`;
  return rule({ enum: [...values] }, (value) => (isIn(value, values) ? undefined : `must be ${choice}`));
}

/** Checks only the length. The reader of the list checks its items, and names their paths in errors. */
export function listOf(items: string, maxItems: number): Rule {
  return rule({ minItems: 1, maxItems }, (value) =>
    Array.isArray(value) && value.length >= 1 && value.length <= maxItems
      ? undefined
      : `must be a list of 1 to ${maxItems} ${items}`,
  );
}

export function nested(dto: Type<unknown>): Rule {
  return rule({ type: dto }, validatorOf(dto).nested);
}

/** Declares a required field. With `docs` set to `false`, the OpenAPI document omits it. */
export function Field(check: Rule, docs: Partial<ApiPropertyOptions> | false = {}): PropertyDecorator {
  const validator = {
    validate: (value: unknown) => check(value) === undefined,
    defaultMessage: (given?: { readonly value: unknown }) => check(given?.value) ?? '',
  };
  return applyDecorators(
    ValidateBy({ name: 'valid', validator }),
    ...(docs ? [ApiProperty({ ...check.schema, ...docs } as ApiPropertyOptions)] : []),
  );
}

/** Declares a field that may be absent or `null`. */
export function OptionalField(
  check: Rule,
  docs: Partial<ApiPropertyOptions> | false = {},
): PropertyDecorator {
  // In the schema of an object, `required` lists its members.
  const isObject = docs && (docs.type ?? check.schema?.type) === 'object';
  const optional = isObject ? { selfRequired: false } : { required: false };
  return applyDecorators(
    IsOptional(),
    Field(check, docs && ({ ...docs, ...optional } as ApiPropertyOptions)),
  );
}
