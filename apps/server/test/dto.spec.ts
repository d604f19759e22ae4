import 'reflect-metadata';
import fc from 'fast-check';
import { IsIn, IsOptional, Length, validateSync } from 'class-validator';
import type { StateError } from '#contracts';
import { PutObjectDto } from '../src/api/objects/objects.dto';
import { ClaimDto } from '../src/api/claims/claim.dto';
import { QueryDto, QueryParameters } from '../src/api/query/query.dto';
import { validatorOf } from '../src/pipeline';

class LibraryDto {
  @IsIn(['stale', '-id'])
  kind!: string;

  @IsOptional()
  @Length(1, 128)
  name?: string;
}

function libraryErrors(dto: new () => object, body: object): string[] {
  const options = { whitelist: true, forbidNonWhitelisted: true };
  return validateSync(Object.assign(new dto(), body), options).map(({ property }) => property);
}

function derivedErrors(dto: new () => object, body: object): string[] {
  try {
    validatorOf(dto).read(body);
    return [];
  } catch (error) {
    return (error as StateError).extras.errors?.map(({ field }) => field) ?? [];
  }
}

const strange = fc.oneof(
  fc.constantFrom(
    null,
    true,
    0,
    1,
    -1,
    1.5,
    3_155_760_001,
    '',
    'stale',
    '-id',
    'a\u0000',
    '\u0085',
    '2026-11-23T10:00:00Z',
    '2026-11-23',
    [],
    {},
    ['x'],
    [1],
    [''],
  ),
  fc.string({ maxLength: 20 }),
  fc.double({ noNaN: true, noDefaultInfinity: true }),
  fc.constantFrom(256, 257, 512, 513, 128, 129).map((length) => 'y'.repeat(length)),
  fc.constantFrom(64, 65).map((length) => Array.from({ length }, () => 'p')),
  fc
    .constantFrom(64, 65)
    .map((length) => Object.fromEntries(Array.from({ length }, (_, i) => [`k${i}`, 'v']))),
  fc.dictionary(fc.string({ maxLength: 3 }), fc.oneof(fc.string(), fc.integer()), { maxKeys: 3 }),
);

/** Goal: the derived validator rejects the same fields as class-validator. Method: validate random input with both. */
it.each([
  ['a put', PutObjectDto, 'id type body tags ttl_seconds parents not_before attempts'],
  ['a query', QueryDto, 'tags type prefix id where allow_scan fields order limit cursor count at_seq at'],
  ['the URL of a query', QueryParameters, 'consistency min_seq at_seq at allow_scan count'],
  ['a claim', ClaimDto, 'owner ttl filter limit wait_seconds key'],
  ['a DTO with the decorators of the library', LibraryDto, 'kind name'],
] as const)('%s is validated by the rules of its DTO', (_name, dto, names) => {
  const bodies = fc.dictionary(fc.constantFrom(...names.split(' '), 'surprise'), strange, {
    noNullPrototype: true,
  });
  fc.assert(
    fc.property(bodies, (body) => {
      expect(derivedErrors(dto, body).sort()).toEqual(libraryErrors(dto, body).sort());
    }),
    { seed: 42, numRuns: 1_000 },
  );
});
