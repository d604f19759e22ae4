import type { Type } from '@nestjs/common';
import { getMetadataStorage, type ValidationArguments, ValidationTypes } from 'class-validator';
import { type FieldError, StateError } from '#contracts';
import { invalidField, invalidFields } from '../http/errors';

/** Describes why a value is invalid; returns `undefined` if it is valid. */
export type FieldRule = (value: unknown) => string | undefined;

type Fields = Readonly<Record<string, unknown>>;
type Declaration = ReturnType<ReturnType<typeof getMetadataStorage>['getTargetValidationMetadatas']>[number];

/** Limits the size of the error response. */
const MAX_ERRORS = 20;
const MAX_FIELD_CHARACTERS = 128;

const validators = new Map<Type<unknown>, Validator<unknown>>();

export function validatorOf<Dto>(dto: Type<Dto>): Validator<Dto> {
  let validator = validators.get(dto);
  if (validator === undefined) validators.set(dto, (validator = new Validator(dto)));
  return validator as Validator<Dto>;
}

/**
 * Applies the class-validator constraints of a DTO. `validate` of the library looks them up for every request, which
 * takes 5 to 20 µs, as long as the rest of a put. This class looks them up once, and neither copies nor changes a body.
 *
 * `null` counts as absent, and unknown fields are rejected.
 */
class Validator<Dto> {
  private readonly rules = new Map<string, FieldRule[]>();
  private readonly required: readonly string[];

  constructor(private readonly dto: Type<Dto>) {
    const optional = new Set<string>();
    for (const declaration of getMetadataStorage().getTargetValidationMetadatas(dto, '', true, false)) {
      const { propertyName: field, type } = declaration;
      if (type === ValidationTypes.CONDITIONAL_VALIDATION) optional.add(field);
      this.rules.set(field, [...(this.rules.get(field) ?? []), ...rulesOf(declaration)]);
    }
    this.required = [...this.rules.keys()].filter((field) => !optional.has(field));
  }

  /** Returns a valid body, or a valid object at a JSON path in it such as `ops[3]`. Throws otherwise. */
  read(value: unknown, path?: string): Dto {
    if (!isObject(value)) {
      if (path !== undefined) throw invalidField(path, 'must be a JSON object');
      if (value === undefined) throw new StateError('invalid_json', 'The body is empty. Send a JSON object.');
      throw invalidField('body', 'the request body must be a JSON object');
    }
    const errors = this.errors(value);
    if (errors === undefined) return value as Dto;
    throw invalidFields(
      path ? errors.map(({ field, reason }) => ({ field: `${path}.${field}`, reason })) : errors,
    );
  }

  /** Converts query parameters to the types of their fields. Text of another form stays, and fails the validation. */
  readParameters(parameters: object): Dto {
    let typed = parameters;
    for (const name in parameters) {
      if (typed === parameters) typed = Object.create(null) as object;
      const text = (parameters as Fields)[name] as string;
      const type: unknown = Reflect.getMetadata('design:type', this.dto.prototype as object, name);
      const isNumber = type === Number && /^\d{1,16}$/.test(text);
      const isBoolean = type === Boolean && /^(?:true|false)$/.test(text);
      Reflect.set(typed, name, isNumber ? Number(text) : isBoolean ? text === 'true' : text);
    }
    return this.read(typed);
  }

  /** The rule for a field whose value is such an object. */
  readonly nested: FieldRule = (value) => {
    if (!isObject(value)) return 'must be a JSON object';
    const error = this.errors(value)?.[0];
    return error && `${error.field}: ${error.reason}`;
  };

  private errors(fields: Fields): FieldError[] | undefined {
    let errors: FieldError[] | undefined;
    for (const field in fields) {
      const reason = this.reasonOf(field, fields[field]);
      if (reason === undefined) continue;
      (errors ??= []).push({ field: field.slice(0, MAX_FIELD_CHARACTERS), reason });
      if (errors.length === MAX_ERRORS) return errors;
    }
    for (const field of this.required)
      if ((fields[field] ?? null) === null) (errors ??= []).push({ field, reason: 'is missing' });
    return errors;
  }

  private reasonOf(field: string, value: unknown): string | undefined {
    const rules = this.rules.get(field);
    if (rules === undefined) return 'is not a known field of this request';
    if (value === null) return undefined;
    for (const rule of rules) {
      const reason = rule(value);
      if (reason !== undefined) return reason;
    }
    return undefined;
  }
}

function rulesOf({ constraintCls, constraints, message, propertyName }: Declaration): FieldRule[] {
  const given = { constraints, property: propertyName } as ValidationArguments;
  return getMetadataStorage()
    .getTargetValidatorConstraints(constraintCls)
    .map(({ instance }) => (value) => {
      if (instance.validate(value, given) === true) return undefined;
      return typeof message === 'string' ? message : instance.defaultMessage?.({ ...given, value });
    });
}

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
