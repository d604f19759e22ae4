import { JsonNumber } from '#client';
import { parseFilter } from './filter-text';

it.each([
  ['id:a:b/ type:7 tag.n=1.0', { prefix: 'a:b/', type: '7', tags: { n: '1.0' } }, ''],
  ['n >= 1 n<2 body.type!=x', { where: { '$.n': { gte: 1, lt: 2 }, '$.type': { ne: 'x' } } }, ''],
  ['late $.a[0]="b \\" c" "x=1"', { where: { '$.a[0]': { eq: 'b " c' } } }, 'late "x=1"'],
  ['{"where":{"$.a":{"in":[1]}}}', { where: { '$.a': { in: [1] } } }, ''],
  ['n=9007199254740993', { where: { '$.n': { eq: new JsonNumber('9007199254740993') } } }, ''],
])('parses %s', (text, filter, words) => {
  expect(parseFilter(text)).toEqual({ filter, words });
});

it('rejects comparisons that queries lack', () => {
  expect(() => parseFilter('tag.a!=b')).toThrow('only equality');
});
