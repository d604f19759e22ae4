import path from 'node:path';
import { leftovers, links, machinePaths, readmes, releasedLinks } from './documents';
import { names } from './names';
import { type Project, readProject, type Rule } from './project';

/** Goal: all files follow the rules that no linter checks. Method: read the whole project. */
const RULES: Readonly<Record<string, Rule>> = {
  'no comment marks unfinished work': leftovers,
  'names are in kebab-case and descriptive': names,
  'every library has a README': readmes,
  'no file depends on one machine': machinePaths,
  'links between documents are valid': links,
  'the pages and headings that releases name exist': releasedLinks,
};

describe('tidy', () => {
  let project: Project;
  beforeAll(() => {
    project = readProject(path.join(__dirname, '../..'));
  });

  test.each(Object.entries(RULES))('%s', (_, rule) => {
    const findings = rule(project).map(({ file, line, message }) => `${file}:${line} ${message}`);
    expect(findings).toEqual([]);
  });
});
