import path from 'node:path';
import { type Finding, type Project, type Rule } from './project';

/** Every library has a README. */
export const readmes: Rule = (project) => {
  const libs = new Set(
    project.matching(/^libs\/[^/]+\/src\//).map((file) => file.split('/').slice(0, 2).join('/')),
  );
  return [...libs]
    .filter((lib) => !project.has(`${lib}/README.md`))
    .map((lib) => ({ file: `${lib}/README.md`, line: 0, message: 'this library has no README' }));
};

/** Absolute paths of a home directory or a checkout. */
const MACHINE_PATH = new RegExp(
  `(?<![\\w.@/-])/(${['ho' + 'me/\\w', 'ro' + 'ot/', 'Us' + 'ers/\\w', 'wo' + 'rk/\\w'].join('|')})`,
);
const REGISTRY_SETTING = /^\s*(registry|@[\w-]+:registry|index-url|_authToken|\/\/\S+:_auth\w*)\s*=/;

/** Absolute paths and private registries break on other machines. */
export const machinePaths: Rule = (project) => [
  ...project
    .matching(/^(?!package-lock\.json)/)
    .flatMap((file) => matchingLines(project, file, MACHINE_PATH, 'an absolute path of one machine')),
  ...project
    .matching(/(^|\/)(\.npmrc|pip\.conf|\.yarnrc)$/)
    .flatMap((file) =>
      matchingLines(
        project,
        file,
        REGISTRY_SETTING,
        "the registry belongs in the machine's own npm settings",
      ),
    ),
  ...project.matching(/(^|\/)package-lock\.json$/).flatMap((file) => lockHosts(project, file)),
];

/** Without `resolved` URLs the lock file works with every registry that serves the same packages. */
function lockHosts(project: Project, file: string): readonly Finding[] {
  return matchingLines(
    project,
    file,
    /"resolved": "https?:[^"]*"/,
    'a resolved URL, which ties the lock file to one registry',
  );
}

const LINK = /(?<!!)\[[^\]]*\]\(([^)\s]+)[^)]*\)|!\[[^\]]*\]\(([^)\s]+)\)/g;
const EXTERNAL = /^[a-z]+:/i;

/** Relative links in documents point to existing files and headings. */
export const links: Rule = (project) =>
  project.matching(/\.md$/).flatMap((file) =>
    withoutCode(project.text(file))
      .split('\n')
      .flatMap((text, index) =>
        [...text.matchAll(LINK)].flatMap((hit): Finding[] => {
          const link = hit[1] ?? hit[2] ?? '';
          const wrong = EXTERNAL.test(link) ? undefined : brokenLink(project, file, link);
          return wrong === undefined ? [] : [{ file, line: index + 1, message: `${link}: ${wrong}` }];
        }),
      ),
  );

const RELEASED_LINKS = 'tools/tidy/released-links.txt';

/** The errors, alerts, charts and packages of releases name pages and headings, and can't be changed any more. */
export const releasedLinks: Rule = (project) =>
  project
    .text(RELEASED_LINKS)
    .trimEnd()
    .split('\n')
    .flatMap((link, index): Finding[] => {
      const wrong = brokenLink(project, 'README.md', link);
      return wrong === undefined
        ? []
        : [{ file: RELEASED_LINKS, line: index + 1, message: `${link}: ${wrong}` }];
    });

function brokenLink(project: Project, file: string, link: string): string | undefined {
  const [target = '', heading] = link.split('#');
  const resolved =
    target === '' ? file : path.posix.join(path.posix.dirname(file), decodeURIComponent(target));
  const folder = `${resolved.replace(/\/$/, '')}/`;
  const isFolder = [...project.files.keys()].some((other) => other.startsWith(folder));
  if (!project.has(resolved) && !isFolder) return 'no such file';
  if (heading === undefined || !project.has(resolved)) return undefined;
  return headings(project.text(resolved)).has(heading) ? undefined : 'no such heading';
}

/** The anchors that GitHub generates for headings: lower case, no punctuation, dashes for spaces. */
function headings(text: string): ReadonlySet<string> {
  const found = withoutCode(text).matchAll(/^#{1,6}\s+(.+?)\s*$/gm);
  return new Set(
    [...found].map(([, title = '']) =>
      title
        .toLowerCase()
        .replace(/[^\p{L}\p{N} _-]/gu, '')
        .replaceAll(' ', '-'),
    ),
  );
}

/** Removes fenced and inline code, but keeps the line numbers. */
function withoutCode(text: string): string {
  const noFences = text.replace(/^(```|~~~)[\s\S]*?^\1/gm, (block) => block.replace(/[^\n]/g, ''));
  return noFences.replace(/`[^`\n]*`/g, '');
}

/** The words are split, so that this file doesn't break its own rule. */
const LEFTOVER = new RegExp(`\\b(${['TO' + 'DO', 'FIX' + 'ME', 'X' + 'XX', 'HA' + 'CK'].join('|')})\\b`);
const COMMENTED_TEXT = /\.(tsx?|css|mjs|cjs|py|sh|ya?ml)$|^\.ci\/|^bin\//;

export const leftovers: Rule = (project) =>
  project
    .matching(COMMENTED_TEXT)
    .flatMap((file) => matchingLines(project, file, LEFTOVER, 'a mark of unfinished work'));

export function matchingLines(project: Project, file: string, pattern: RegExp, problem: string): Finding[] {
  return project
    .text(file)
    .split('\n')
    .flatMap((text, index) => {
      const hit = pattern.exec(text);
      return hit === null ? [] : [{ file, line: index + 1, message: `${problem}: ${hit[0].trim()}` }];
    });
}
