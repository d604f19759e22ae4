import { groupId } from '#contracts';
import { Cohorts } from './cohorts';
import { type NamespaceDocument, neverPlaced } from './documents';

const documentOf = (ns: string, group = 1): NamespaceDocument => neverPlaced(ns, groupId(group));

test('a cohort has the documents with the same traits, and ends with the last one', () => {
  const cohorts = new Cohorts();
  for (const ns of ['b/2', 'c', 'b/1', 'a', 'b/']) cohorts.add(documentOf(ns));
  cohorts.add(documentOf('b/3', 2));
  const found = (): unknown[] => [...cohorts].map((cohort) => [cohort.size, ...cohort.names('b/')]);
  expect(found()).toEqual([
    [5, 'b/', 'b/1', 'b/2'],
    [1, 'b/3'],
  ]);
  cohorts.delete(documentOf('b/3', 2));
  cohorts.delete(documentOf('b/1'));
  expect(found()).toEqual([[4, 'b/', 'b/2']]);
});

test('changes between two names neither skip nor repeat a name', () => {
  const cohorts = new Cohorts();
  for (const ns of ['b', 'c', 'd', 'e']) cohorts.add(documentOf(ns));
  const names: string[] = [];
  for (const ns of [...cohorts][0]!.names()) {
    names.push(ns);
    if (names.length === 1) cohorts.add(documentOf('a'));
    if (ns === 'c') cohorts.delete(documentOf('c'));
  }
  expect(names).toEqual(['b', 'c', 'd', 'e']);
});
