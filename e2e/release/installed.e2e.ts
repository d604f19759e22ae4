import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { cp, readdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { strFromU8, unzipSync } from 'fflate';
import { Scratch } from '../../tools/launcher/scratch';
import { type Sbom, schemaErrorsOf } from '../../tools/sbom/schema';
import { Client } from '../launcher/client';

// Goal: the server works without its checkout. Method: install the tarball and the wheel into empty projects.

const run = promisify(execFile);
const ROOT = path.join(__dirname, '../..');
const NODES = ['20.19.0', '22.24.0', '24.23.0'];
const NODE_PACKAGE = `node-${process.platform}-${process.arch}`.replace('darwin-arm64', 'bin-darwin-arm64');
const QUIET = ['--prefer-offline', '--no-audit', '--no-fund'];

jest.setTimeout(900_000);
const scratch = new Scratch();
afterAll(() => scratch.clear());

async function emptyProject(): Promise<string> {
  const folder = await scratch.folder();
  await writeFile(path.join(folder, 'package.json'), '{"private":true}');
  return folder;
}

describe('the npm package', () => {
  let packed: { filename: string; unpackedSize: number; files: { path: string }[] };
  let tools: string;
  beforeAll(async () => {
    tools = await emptyProject();
    const { stdout } = await run('npm', ['pack', '--json', '--pack-destination', tools], { cwd: ROOT });
    [packed] = JSON.parse(stdout) as [typeof packed];
    const nodes = NODES.map((version) => `node-${version}@npm:${NODE_PACKAGE}@${version}`);
    await run('npm', ['install', '--ignore-scripts', '--no-bin-links', ...QUIET, ...nodes], { cwd: tools });
  });

  test('contains only the program and the SDKs, in less than 60 MB', () => {
    const others = packed.files
      .map((file) => file.path)
      .filter((file) => !/^(bin|dist\/program|dist\/packages)\//.test(file));
    expect(others.sort()).toEqual(['LICENSE', 'README.md', 'package.json']);
    expect(packed.unpackedSize).toBeLessThan(60_000_000);
  });

  test('contains the notices and the SBOM', () => {
    expect(packed.files.map((file) => file.path)).toEqual(
      expect.arrayContaining(['dist/program/licenses.txt', 'dist/program/sbom.cdx.json']),
    );
  });

  test.each(NODES)('installs without a registry or scripts, and serves on Node %s', async (version) => {
    const cwd = await emptyProject();
    const PATH = `${tools}/node_modules/node-${version}/bin${path.delimiter}${process.env['PATH']}`;
    const options = { cwd, env: { ...process.env, PATH } };
    await run(
      'npm',
      ['install', '--offline', '--ignore-scripts', ...QUIET, path.join(tools, packed.filename)],
      options,
    );
    expect((await run('node', ['--version'], options)).stdout).toBe(`v${version}\n`);

    await cp(path.join(__dirname, '../fixtures/installed'), cwd, { recursive: true });
    expect(JSON.parse((await run('node', ['use-server.mjs'], options)).stdout)).toEqual({
      ...{ put: 200, search: 200, mcp: 200, console: 200, docs: 200 },
      program: 404,
      required: 'function',
    });
    const program = await readdir(path.join(cwd, 'node_modules/@agentstate/server/dist/program'));
    expect(program.filter((file) => file.endsWith('.cache'))).toEqual([expect.stringContaining(version)]);

    const command = [path.join(cwd, 'node_modules/.bin/agentstate')] as const;
    const node = await scratch.start({ dataDir: await scratch.folder(), command, environment: { PATH } });
    expect((await new Client(node.url, 'agent://demo').put('a', { body: 1 })).status).toBe(200);
    expect(await node.stop()).toEqual({ code: 0, signal: null });
  });
});

describe('the artifacts of a release', () => {
  let folder: string;
  let artifacts: string[];
  beforeAll(async () => {
    folder = await scratch.folder();
    const build = ['tools/release/build.mjs', '--platform=linux-x64-glibc', `--to=${folder}`];
    await run(process.execPath, build, { cwd: ROOT });
    artifacts = (await readdir(folder)).filter((file) => /\.(tgz|tar\.gz|whl)$/.test(file));
  });
  const read = (file: string): Promise<Buffer> => readFile(path.join(folder, file));
  const sbomOf = async (artifact: string): Promise<Sbom> =>
    JSON.parse(String(await read(`${artifact}.cdx.json`))) as Sbom;

  async function extract(artifact: string, file: string): Promise<string> {
    if (artifact.endsWith('.whl')) {
      const entries = unzipSync(await read(artifact), { filter: ({ name }) => name.endsWith(file) });
      return strFromU8(Object.values(entries)[0]!);
    }
    return (await run('tar', ['-xzOf', artifact, `package/${file}`], { cwd: folder, maxBuffer: 2 ** 24 }))
      .stdout;
  }

  test('each have a checksum and a valid SBOM', async () => {
    expect(artifacts.length).toBeGreaterThan(10);
    const checksums = String(await read('SHA256SUMS'));
    for (const artifact of artifacts) {
      const digest = hash('sha256', await read(artifact));
      expect(checksums).toContain(`${digest}  ${artifact}\n`);
      const sbom = await sbomOf(artifact);
      expect(await schemaErrorsOf(sbom)).toBeNull();
      expect(sbom.serialNumber).toBeDefined();
      expect(sbom.metadata.component.hashes).toEqual([{ alg: 'SHA-256', content: digest }]);
      expect(sbom.metadata.component.purl).toMatch(/^pkg:(npm\/%40agentstate\/|pypi\/agentstate-)[\w-]+@\d/);
    }
  });

  test.each([
    ['agentstate-server-\\d', 'dist/program/', 'dist/program/', ['fastify', 'react']],
    ['agentstate-server-linux', '', '', ['rocksdb']],
    ['agentstate_server', '.dist-info/sboms/', '.dist-info/licenses/', ['fastify', 'react', 'rocksdb']],
    ['agentstate_server', 'dist/program/', 'dist/program/', ['fastify', 'react', 'rocksdb']],
  ])('%s contains its SBOM in "%s" and its notices in "%s"', async (start, sboms, licenses, expected) => {
    const artifact = artifacts.find((file) => new RegExp(`^${start}`).test(file))!;
    const { components } = JSON.parse(await extract(artifact, `${sboms}sbom.cdx.json`)) as Sbom;
    expect((await sbomOf(artifact)).components).toEqual(components);
    const notices = await extract(artifact, `${licenses}licenses.txt`);
    const samples = ['fastify', 'react', 'rocksdb'];
    expect(samples.filter((sample) => components.some(({ name }) => name === sample))).toEqual(expected);
    expect(samples.filter((sample) => notices.includes(`=\n${sample} `))).toEqual(expected);
  });
});

test('the wheel passes its tests, and starts with the Node of its extra', async () => {
  const cwd = await scratch.folder();
  const [client, server] = ['client', 'server'].map((name) => path.join(ROOT, 'sdks/python', name)) as [
    string,
    string,
  ];
  // The checkout is built, and other tests are using it.
  const options = { cwd, env: { ...process.env, AGENTSTATE_WHEEL_PROGRAM: ROOT } };
  await run('python3', ['-m', 'venv', 'v'], options);
  await run('v/bin/pip', ['wheel', '--quiet', '--no-deps', server], options);
  const wheel = (await readdir(cwd)).find((file) => file.endsWith('.whl'));
  await run('v/bin/pip', ['install', '--quiet', 'pytest>=9,<10', client, `./${wheel}`], options);
  await cp(path.join(server, 'tests'), path.join(cwd, 'tests'), { recursive: true });
  const tested = await run('v/bin/pytest', ['--quiet', 'tests'], options).catch(
    (error: { stdout: string }) => error,
  );
  expect(tested.stdout).toMatch(/\n\d+ passed in/);

  await run('v/bin/pip', ['install', '--quiet', `./${wheel}[node]`], options);
  const script =
    'import agentstate_server; server = agentstate_server.start(); print(server.url); server.stop()';
  const started = await run('v/bin/python', ['-c', script], { cwd, env: { PATH: '/nonexistent' } });
  expect(started.stdout).toMatch(/^http:\/\/127\.0\.0\.1:\d+\n$/);
});
