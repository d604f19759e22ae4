import 'reflect-metadata';
import fc from 'fast-check';
import type { FieldError, StateError } from '#contracts';
import { PutObjectDto } from '../src/api/objects/objects.controller';
import { PUT_FIELDS } from '../src/api/objects/read-object';
import { QUERY_FIELDS, QUERY_PARAMETERS, QueryDto, QueryParameters } from '../src/api/query/query.dto';
import { GET_FIELDS, GetParameters } from '../src/api/requests/parameters';
import { RequestValidationPipe } from '../src/api/requests/validation';

const pipe = new RequestValidationPipe();

/** Returns the errors that a route with the DTO would report. */
async function documentedErrors(dto: new () => object, body: object): Promise<readonly FieldError[]> {
  try {
    await pipe.transform(body, { type: 'body', metatype: dto });
    return [];
  } catch (error) {
    return (error as StateError).extras.errors ?? [];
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

/** Goal: the fast validation applies the rules of the DTO. Method: validate random input with both. */
it.each([
  [
    'a put',
    PutObjectDto,
    PUT_FIELDS,
    ['id', 'type', 'body', 'tags', 'ttl_seconds', 'parents', 'not_before', 'attempts', 'surprise'],
  ],
  ['a get', GetParameters, GET_FIELDS, ['consistency', 'min_seq', 'at_seq', 'at', 'surprise']],
  [
    'a query',
    QueryDto,
    QUERY_FIELDS,
    'tags type prefix id where allow_scan fields order limit cursor count at_seq at surprise'.split(' '),
  ],
  [
    'the URL of a query',
    QueryParameters,
    QUERY_PARAMETERS,
    ['consistency', 'min_seq', 'at_seq', 'at', 'allow_scan', 'count', 'surprise'],
  ],
] as const)('%s is validated by the rules of its DTO', async (_name, dto, fast, names) => {
  const bodies = fc.dictionary(fc.constantFrom(...names), strange, { noNullPrototype: true });
  const sorted = (errors: readonly FieldError[]) =>
    [...errors].sort((left, right) => left.field.localeCompare(right.field));
  await fc.assert(
    fc.asyncProperty(bodies, async (body) => {
      expect(sorted(fast.errors(body))).toEqual(sorted(await documentedErrors(dto, body)));
    }),
    { seed: 42, numRuns: 1_500 },
  );
});
