import { table } from './table';

test('a table shortens its widest columns to fit', () => {
  const rows = [
    ['ID', 'BODY', 'N'],
    ['task-1', 'x'.repeat(40), '12'],
  ];
  expect(table(rows, 24)).toBe('ID      BODY          N\ntask-1  xxxxxxxxxxx…  12\n');
  expect(table(rows, Infinity)).toContain('x'.repeat(40));
});
