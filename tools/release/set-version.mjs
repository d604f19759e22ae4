// Sets the version of all packages, the image and the chart below the current folder, and prints the changed files.
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';

/** @type {(folder: string, file: string) => string[]} */
const inEach = (folder, file) =>
  readdirSync(folder)
    .map((name) => `${folder}/${name}/${file}`)
    .filter((one) => existsSync(one));

const NUMBER = String.raw`\d+\.\d+\.\d+`;
const guides = readdirSync('docs/operations').map((name) => `docs/operations/${name}`);

/** Files, and the text that precedes the version in them. An adapter requires the client of its own version. */
const PLACES = [
  [['package.json', 'package-lock.json'], /"@agentstate\/server",\s+"version": "/],
  [inEach('sdks/typescript', 'package.json'), /"version": "|"@agentstate\/client": "\^/],
  [inEach('sdks/python', 'pyproject.toml'), /^version = "|"agentstate-client~=/],
  [['sdks/python/client/src/agentstate/__init__.py'], /^__version__ = "/],
  [['deploy/helm/Chart.yaml'], /^version: |^appVersion: /],
  [['Dockerfile'], /^ARG VERSION=/],
  [
    ['.env.example', 'docker-compose.yml', 'docker-compose.cluster.yml', ...guides],
    /agentstate-(server|cli):/,
  ],
];

const version = process.argv[2] ?? '';
// npm and Python spell pre-releases differently.
if (!new RegExp(`^${NUMBER}$`).test(version)) {
  console.error('usage: npm run set-version -- MAJOR.MINOR.PATCH');
  process.exit(2);
}
for (const [files, before] of PLACES) {
  for (const file of files) {
    const text = readFileSync(file, 'utf8');
    const changed = text.replace(new RegExp(`(?<=${before.source})${NUMBER}`, 'gm'), version);
    if (changed === text) continue;
    writeFileSync(file, changed);
    console.log(file);
  }
}
