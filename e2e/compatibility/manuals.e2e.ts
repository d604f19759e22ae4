import { DEADLINE_MS, type Project } from '../../tools/adapters/project';
import { Scratch } from '../../tools/launcher/scratch';
import { namesIn, runCommands } from './commands';
import { EXCEPTIONS, exceptionsOf, expectFailures } from './exceptions';
import { examplesOnlyIn } from './manual';
import { Programs } from './programs';
import { checkOut, describeReleases, RELEASES } from './releases';

// Goal: the examples in the manual of each release still print their documented output. Method: read them from the
// release's commit, and run them unchanged with today's server, SDKs and adapters.

jest.setTimeout(DEADLINE_MS);
const scratch = new Scratch();
const pageScratch = new Scratch();
const installed = new Programs(scratch);
afterEach(() => pageScratch.clear());
afterAll(() => scratch.clear());

test('each exception names a release that is checked', () => {
  const unmatched = EXCEPTIONS.filter(
    ({ release, source }) =>
      !RELEASES.some(({ name, onlyManual }) => name === release && (source === 'manual' || !onlyManual)),
  );
  expect(unmatched).toEqual([]);
});

describeReleases(RELEASES, (release) => {
  const { programs, pages } = examplesOnlyIn(release);
  const exceptions = exceptionsOf(release, 'manual');
  const exceptionsAmong = (names: string[]): string[] => exceptions.filter((name) => names.includes(name));
  let tree: Project;
  beforeAll(async () => {
    tree = await checkOut(scratch, release);
  });

  test('each exception names an example that runs', () => {
    const names = [...programs.map(({ document, line }) => `${document}:${line}`), ...pages.flatMap(namesIn)];
    expect(exceptionsAmong(names)).toEqual(exceptions);
  });

  for (const program of programs) {
    const name = `${program.document}:${program.line}`;
    test(`the program at ${name}`, async () => {
      const error = await installed.errorOf(program);
      expectFailures(new Map(error === undefined ? [] : [[name, error]]), exceptionsAmong([name]));
    });
  }

  for (const page of pages)
    test(`the commands of ${page.document}`, async () => {
      const failures = await runCommands(pageScratch, page, tree.path('examples'));
      expectFailures(failures, exceptionsAmong(namesIn(page)));
    });
});
