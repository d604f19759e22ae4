import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../../tools/adapters/project';
import { type MarkedBlock, markedBlocks } from '../../tools/docs/marked-blocks';
import type { ProgramInDocument } from '../../tools/docs/program-output';
import { programsOf } from '../../tools/docs/programs';
import { type Release, RELEASES } from './releases';

/** The first release has its TypeScript client in `libs`. Decision records describe past experiments. */
const MANUAL = ['README.md', 'docs', 'sdks', 'libs/client', ':!docs/adr', ':!*/test/*', ':!*/tests/*'];
const PAGE = /^(README|docs\/.*)\.md$/;

/** The commands of a page are one example, because each depends on the earlier ones. */
export interface Page {
  readonly document: string;
  readonly blocks: readonly MarkedBlock[];
  /** Equal for pages with the same commands, the same output and the same programs in `examples`. */
  readonly content: string;
}

interface Examples {
  readonly programs: readonly ProgramInDocument[];
  readonly pages: readonly Page[];
}

/** Returns the examples of a release, without those that a later release or today's manual has, too. */
export function examplesOnlyIn(release: Release): Examples {
  const laterCommits = RELEASES.slice(0, RELEASES.indexOf(release)).map(({ commit }) => commit);
  const later = [undefined, ...laterCommits].map(examplesOf);
  const laterPrograms = new Set(later.flatMap(({ programs }) => programs.map(({ code }) => code)));
  const laterPages = new Set(later.flatMap(({ pages }) => pages.map(({ content }) => content)));
  const { programs, pages } = examplesOf(release.commit);
  expect(programs).not.toEqual([]);
  expect(pages).not.toEqual([]);
  return {
    programs: programs.filter(({ code }) => !laterPrograms.has(code)),
    pages: pages.filter(({ content }) => !laterPages.has(content)),
  };
}

/** Without a commit, reads the working tree. */
function examplesOf(commit: string | undefined): Examples {
  const tree = commit === undefined ? [] : [commit];
  const programs: ProgramInDocument[] = [];
  const pages: Page[] = [];
  const files = git('grep', '-lE', '```(ts|python|bash)$', ...tree, '--', ...MANUAL);
  for (const file of files.trimEnd().split('\n')) {
    const document = file.replace(`${commit}:`, '');
    const text = commit === undefined ? readFileSync(path.join(ROOT, file), 'utf8') : git('show', file);
    programs.push(...programsOf(text).map((program) => ({ document, ...program })));
    const blocks = PAGE.test(document) ? markedBlocks(text).filter(({ kind }) => kind !== 'not run') : [];
    if (blocks.length === 0) continue;
    const commands = JSON.stringify(blocks, ['kind', 'commands', 'output']);
    const folders = commands.match(/\bexamples\/[\w-]+/g) ?? [];
    const sources = folders.map((folder) => git('grep', '-hI', '', ...tree, '--', folder, ':!*.md'));
    pages.push({ document, blocks, content: [commands, ...sources].join('\n') });
  }
  return { programs, pages };
}

function git(...args: string[]): string {
  const { status, stdout, stderr } = spawnSync('git', args, { cwd: ROOT, encoding: 'utf8' });
  if (status !== 0) throw new Error(`git ${args.join(' ')} ended with code ${status}:\n${stderr}`);
  return stdout;
}
