import { readdir } from 'node:fs/promises';
import path from 'node:path';
import { type ProgramInDocument, programsIn } from '../docs/program-output';
import { type Language, ROOT, SDKS } from './project';

const PAGES = 'docs/frameworks';

export const moduleOf = (adapter: string): string => `agentstate_${adapter.replaceAll('-', '_')}`;

/** Returns the programs of an adapter's page and README. */
export async function ownPrograms(
  adapter: string,
  language: Language,
): Promise<readonly ProgramInDocument[]> {
  const documents = [`${PAGES}/${adapter}.md`, `${SDKS[language].folder}/${adapter}/README.md`];
  const programs = await programsIn(documents, language);
  expect(programs).not.toEqual([]);
  return programs;
}

/** Returns the programs of other pages that import a Python adapter. */
export async function otherPrograms(adapter: string): Promise<readonly ProgramInDocument[]> {
  const pages = (await readdir(path.join(ROOT, PAGES))).filter((page) => page !== `${adapter}.md`);
  const documents = ['docs/how-to/switch-to-agentstate.md', ...pages.map((page) => `${PAGES}/${page}`)];
  return (await programsIn(documents, 'python')).filter(({ code }) => code.includes(moduleOf(adapter)));
}
