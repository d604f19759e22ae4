import { setImmediate as nextTurn } from 'node:timers/promises';
import { type ArgumentMetadata, type Type, ValidationPipe } from '@nestjs/common';
import { ValidateBy, type ValidationError } from 'class-validator';
import { type FieldError, StateError } from '#contracts';
import { invalidField, invalidFields } from '../../http/errors';
import type { ApiRequest } from '../../http/exchange';

/** Describes why a value is invalid; returns `undefined` if it is valid. */
export type FieldRule = (value: unknown) => string | undefined;

export const UNKNOWN_FIELD = 'is not a known field of this request';
export const NULL_CONDITION = 'must not be null; set or omit it';
const MISSING = 'is missing';
/** More than any DTO has, so that a body with more fields is rejected without a look at all of them. */
const MAX_FIELDS = 64;
/** Limits the size of the error response. */
const MAX_ERRORS = 20;
const MAX_FIELD_CHARACTERS = 128;
/** After a longer validation, such as that of a large `where`, other work runs before the request is handled. */
const SLOW_VALIDATION_MS = 10;

/** Accepts a whole number within inclusive bounds. */
export function wholeNumber(low: number, high: number): FieldRule {
  return (value) =>
    Number.isInteger(value) && (value as number) >= low && (value as number) <= high
      ? undefined
      : `must be a whole number from ${low} to ${high}`;
}

/** Validates a field of a DTO with a rule. */
export function Valid(rule: FieldRule): PropertyDecorator {
  return ValidateBy({
    name: 'valid',
    validator: {
      validate: (value) => rule(value) === undefined,
      defaultMessage: (given) => rule(given?.value) ?? '',
    },
  });
}

/**
 * Validates bodies and query parameters by their DTOs. The values of fields can be any JSON of a client: they reach the
 * handler unchanged, and only the rules of the fields read them.
 */
export class RequestValidationPipe extends ValidationPipe {
  constructor() {
    super({
      transform: true,
      whitelist: true,
      forbidNonWhitelisted: true,
      stopAtFirstError: true,
      exceptionFactory: (errors) => invalidFields(errors.slice(0, MAX_ERRORS).map(fieldError)),
      // class-transformer would copy every nested value.
      transformerPackage: {
        plainToInstance: (dto, fields) => Object.assign(new dto() as object, fields) as never,
        classToPlain: (fields) => fields as Record<string, unknown>,
      },
    });
  }

  override async transform(value: unknown, metadata: ArgumentMetadata): Promise<unknown> {
    if (!this.toValidate(metadata)) return value;
    const isQuery = metadata.type === 'query';
    const given = isQuery ? typedParameters(value, metadata.metatype) : jsonObject(value);
    const fields = Object.entries(given).slice(0, MAX_FIELDS);
    // All query parameters are optional, and most requests have none.
    if (isQuery && fields.length === 0) return given;
    // class-validator looks fields up in a plain object, where it finds these names too.
    const inherited = fields.find(([name]) => name in Object.prototype);
    if (inherited !== undefined) throw invalidField(inherited[0], UNKNOWN_FIELD);
    const startMs = performance.now();
    const valid: unknown = await super.transform(Object.fromEntries(fields), metadata);
    await pauseIfSlow(startMs);
    return valid;
  }

  /** Does nothing. Nest would delete keys such as `constructor` at any depth. */
  protected override stripProtoKeys(): void {}

  /** Does nothing. Parsed JSON has no gaps, and Nest would take a second to search a large body for them. */
  protected override closeArrayGaps(): void {}
}

/** Lets other work run if the validation that began at `startMs` was slow. */
export function pauseIfSlow(startMs: number): Promise<void> | undefined {
  // Twice, because the first callback can run before timers, and so before heartbeats.
  return performance.now() - startMs >= SLOW_VALIDATION_MS ? nextTurn().then(() => nextTurn()) : undefined;
}

function fieldError({ property, value, constraints = {} }: ValidationError): FieldError {
  const isUnknown = 'whitelistValidation' in constraints;
  const isMissing = value === undefined || value === null;
  const reason = isUnknown ? UNKNOWN_FIELD : isMissing ? MISSING : Object.values(constraints).join(', ');
  return { field: property.slice(0, MAX_FIELD_CHARACTERS), reason };
}

/**
 * Converts query parameters to the types that their fields declare. Text of another form stays as it is, and fails the
 * validation.
 */
export function typedParameters(parameters: unknown, dto?: Type<unknown>): object {
  const typed = Object.create(null) as Record<string, unknown>;
  for (const [name, text] of Object.entries(parameters as Readonly<Record<string, string>>)) {
    const type: unknown = Reflect.getMetadata('design:type', dto?.prototype as object, name);
    const isNumber = type === Number && /^\d{1,16}$/.test(text);
    const isBoolean = type === Boolean && /^(?:true|false)$/.test(text);
    typed[name] = isNumber ? Number(text) : isBoolean ? text === 'true' : text;
  }
  return typed;
}

/** Returns the body if it is a JSON object. */
function jsonObject(body: unknown): object {
  if (body === undefined) throw new StateError('invalid_json', 'The body is empty. Send a JSON object.');
  if (typeof body === 'object' && body !== null && !Array.isArray(body)) return body;
  throw invalidField('body', 'the request body must be a JSON object');
}

/**
 * Validates the fields of a frequent request: the same rules as a DTO, without the cost of class-validator.
 * Fields are optional unless listed as required, `null` counts as absent, and unknown fields are rejected.
 */
export class FastValidator {
  private readonly rules: ReadonlyMap<string, FieldRule>;

  constructor(
    rules: Readonly<Record<string, FieldRule>>,
    private readonly required: readonly string[] = [],
  ) {
    this.rules = new Map(Object.entries(rules));
  }

  /** Returns the validated object; read only known fields from it. Throws `invalid_request` or `invalid_json`. */
  read(body: unknown): Readonly<Record<string, unknown>> {
    const fields = jsonObject(body) as Readonly<Record<string, unknown>>;
    const errors = this.errors(fields);
    if (errors.length > 0) throw invalidFields(errors);
    return fields;
  }

  /** The rule for a field whose value is such an object. */
  readonly nested: FieldRule = (value) => {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return 'must be a JSON object';
    const [error] = this.errors(value as Readonly<Record<string, unknown>>);
    return error && `${error.field}: ${error.reason}`;
  };

  /** Returns all errors in an object. */
  errors(fields: Readonly<Record<string, unknown>>): readonly FieldError[] {
    let errors: FieldError[] | undefined;
    for (const field in fields) {
      const rule = this.rules.get(field);
      const value = fields[field];
      const reason = rule === undefined ? UNKNOWN_FIELD : value === null ? undefined : rule(value);
      if (reason === undefined) continue;
      errors ??= [];
      if (errors.length < MAX_ERRORS) errors.push({ field: field.slice(0, MAX_FIELD_CHARACTERS), reason });
    }
    for (const field of this.required) {
      if (Object.hasOwn(fields, field) && fields[field] !== null) continue;
      errors ??= [];
      errors.push({ field, reason: MISSING });
    }
    return errors ?? NO_ERRORS;
  }
}

const NO_ERRORS: readonly FieldError[] = Object.freeze([]);

/** Writes have no query parameters. */
export function refuseParameters({ query }: ApiRequest): void {
  for (const name in query as object) throw invalidField(name, UNKNOWN_FIELD);
}
