import { FullestNamespaces } from './fullest-namespaces';

const TENANTS = 5_000;

test('finds the fullest among many, and measures all again only after the kept ones have shrunk', () => {
  const objects = Array.from({ length: TENANTS }, (_, at) => (at * 7) % TENANTS);
  const measure = (at: number): void =>
    fullest.set({
      ns: `${at}`,
      quota: { objects: TENANTS },
      usage: { objects: objects[at]!, bytes: 0, streams: 0 },
    });
  const measureAll = jest.fn(() => objects.forEach((_, at) => measure(at)));
  const fullest = new FullestNamespaces(measureAll);
  const reportAfterEmptyingFrom = (least: number): number[] => {
    for (const [at, count] of objects.entries()) {
      if (count < least) continue;
      objects[at] = 0;
      measure(at);
    }
    fullest.report();
    return fullest.report().map(({ usage }) => usage.objects);
  };
  const below = (limit: number): number[] => Array.from({ length: 100 }, (_, at) => limit - 1 - at);
  measureAll();
  expect(reportAfterEmptyingFrom(4_950)).toEqual(below(4_950));
  expect(measureAll).toHaveBeenCalledTimes(1);
  expect(reportAfterEmptyingFrom(4_000)).toEqual(below(4_000));
  expect(measureAll).toHaveBeenCalledTimes(2);
});
