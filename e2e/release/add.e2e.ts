import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { Scratch } from '../../tools/launcher/scratch';
import { AGENTSTATE } from '../../tools/launcher/server-process';

// Goal: `agentstate add` leaves a project that installs without the repository. Method: run it with the real npm, and
// without the frameworks. tools/adapters runs it from a git URL.
const scratch = new Scratch();
let project: string;
beforeEach(async () => {
  project = await scratch.folder();
});
afterEach(() => scratch.clear());

const env = { ...process.env, AGENTSTATE, npm_config_offline: 'true', npm_config_legacy_peer_deps: 'true' };
const sh = (command: string) => spawnSync('sh', ['-ec', command], { cwd: project, env, encoding: 'utf8' });
const at = (file: string) => path.join(project, file);
const versionOf = (folder: string) =>
  (JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8')) as { version: string }).version;

test('adds the client to an empty folder, readable for other users, and `npm ci` repeats that', () => {
  expect(sh('umask 022; "$AGENTSTATE" add @agentstate/client')).toMatchObject({ status: 0 });
  expect(statSync(at('node_modules/@agentstate/client/package.json')).mode & 0o777).toBe(0o644);
  rmSync(at('node_modules'), { recursive: true });
  const used = sh(`npm ci --silent --cache empty; node -p "typeof require('@agentstate/client').Client"`);
  expect(used).toMatchObject({ stdout: 'function\n' });
});

test('upgrades earlier packages together, also from a subfolder', () => {
  for (const name of ['client', 'langgraph']) {
    mkdirSync(at(name));
    writeFileSync(at(`${name}/package.json`), `{"name":"@agentstate/${name}","version":"0.0.1"}`);
  }
  const earlier = `echo {} >package.json; mkdir -p src vendor/agentstate
    npm pack --pack-destination vendor/agentstate ./client ./langgraph; npm install ./vendor/agentstate/*`;
  expect(sh(`${earlier}; cd src; "$AGENTSTATE" add ai-sdk`)).toMatchObject({ status: 0 });
  for (const name of ['ai-sdk', 'client', 'langgraph'])
    expect(versionOf(at(`node_modules/@agentstate/${name}`))).toBe(versionOf(path.join(__dirname, '../..')));
  expect(readdirSync(at('vendor/agentstate'))).toHaveLength(3);
});

test('refuses an unknown package, and writes nothing', () => {
  const { status, stderr } = sh('"$AGENTSTATE" add client langraph');
  expect([status, readdirSync(project)]).toEqual([2, []]);
  expect(stderr).toMatch(/unknown package "langraph".*langgraph/);
});

test("uses the project's package manager, and names the command that failed", () => {
  const { status, stderr } = sh(
    `touch pnpm-lock.yaml; AGENTSTATE_NODE='${process.execPath}' PATH=/nonexistent "$AGENTSTATE" add client`,
  );
  expect([status, stderr]).toEqual([1, expect.stringContaining('pnpm add @agentstate/client@file:vendor/')]);
});
