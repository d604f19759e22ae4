import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { Metafile } from 'esbuild';
import { isAllowed } from '../packages/package-rules';
import { type Sbom, schemaErrorsOf } from './schema';

// Goal: the SBOM and the notices list all third-party code of the program. Method: compare them with the metafiles of the
// build, with the source maps of its inputs, and with the native module.

const ROOT = path.join(__dirname, '../..');
const read = (file: string, encoding: BufferEncoding = 'utf8'): string =>
  readFileSync(path.join(ROOT, file), encoding);
const readJson = <Value>(file: string): Value => JSON.parse(read(file)) as Value;

const sbom = readJson<Sbom>('dist/program/sbom.cdx.json');
const listed = sbom.components.map(({ name, version }) => (version ? `${name} ${version}` : name));

/** The files of other packages that contribute to a bundle. */
const inputs = readJson<Metafile[]>('dist/metafiles.json')
  .flatMap(({ outputs }) => Object.values(outputs).flatMap((output) => Object.entries(output.inputs)))
  .filter(([file, { bytesInOutput }]) => bytesInOutput > 0 && file.includes('node_modules/'))
  .map(([file]) => file);

function packageOf(file: string): { name: string; folder: string } {
  const [folder = '', name = ''] = /^.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(file) ?? [];
  return { name, folder };
}

function embeddedIn(host: string): Sbom['components'] {
  const { purl } = sbom.components.find(({ name }) => name === host)!;
  const parts = sbom.dependencies.find(({ ref }) => ref === purl)?.dependsOn ?? [];
  return sbom.components.filter((component) => parts.includes(component.purl));
}

test('the SBOM follows the schema of CycloneDX', async () => {
  expect(await schemaErrorsOf(sbom)).toBeNull();
  expect(await schemaErrorsOf({ ...sbom, components: [{ name: 'has no type' }] })).not.toBeNull();
});

test('the SBOM lists every package of the server and the console', () => {
  const bundled = [...new Set(inputs.map((file) => packageOf(file).folder))].map((folder) => {
    const { name, version } = readJson<{ name: string; version: string }>(`${folder}/package.json`);
    return `${name} ${version}`;
  });
  expect(bundled.filter((name) => !listed.includes(name))).toEqual([]);
  const purls = sbom.components.map(({ purl }) => purl.replace(/@.*/, ''));
  for (const name of ['fastify', 'react', '%40fontsource-variable/inter', 'swagger-ui-dist'])
    expect(purls).toContain(`pkg:npm/${name}`);
});

test('the notices have a text for each component of the SBOM', () => {
  const sections = read('dist/program/licenses.txt')
    .split(/^={80}\n(?=\S+(?: \S+)? \(.+\)\n\n)/m)
    .slice(1);
  expect(sections.map((section) => section.slice(0, section.indexOf(' (')))).toEqual(listed);
  expect(sections.filter((section) => section.length < 400)).toEqual([]);
});

test('every component has an accepted license', () => {
  const others = sbom.components.filter(
    ({ licenses: [first] }) => !isAllowed(first.expression ?? first.license!.id),
  );
  expect(others).toEqual([]);
});

describe('embedded.json', () => {
  test('lists the packages that the source maps of the inputs name', () => {
    const found = [...new Set([...inputs, 'node_modules/swagger-ui-dist/swagger-ui.css'])]
      .filter((file) => existsSync(path.join(ROOT, `${file}.map`)))
      .flatMap((file) =>
        readJson<{ sources: string[] }>(`${file}.map`)
          .sources.filter((source) => source.includes('node_modules/'))
          .map((source) => ({ host: packageOf(file).name, name: packageOf(source).name })),
      );
    expect(found).toContainEqual({ host: 'glob', name: 'minimatch' });
    const missing = found.filter(({ host, name }) => !embeddedIn(host).some((part) => part.name === name));
    expect(missing).toEqual([]);
  });

  test('lists the packages in Swagger UI', () => {
    const sizes = read('node_modules/swagger-ui-dist/log.bundle-sizes.swagger-ui.txt');
    const names = sizes.match(/^[^<:\n]+(?=:)/gm);
    expect(names).toContain('dompurify');
    expect(embeddedIn('swagger-ui-dist').map(({ name }) => name)).toEqual(expect.arrayContaining(names!));
  });

  test('lists the libraries in the native module, with their versions', () => {
    const binary = read('dist/program/rocksdb/build/Release/rocksdb-js.node', 'latin1');
    const versions = new Map(
      embeddedIn('@harperfast/rocksdb-js').map(({ name, version }) => [name, version]),
    );
    const binding = readJson<{ rocksdb: { version: string } }>(
      'node_modules/@harperfast/rocksdb-js/package.json',
    );
    expect(versions.get('rocksdb')).toBe(binding.rocksdb.version);
    // RocksDB can be built with each of these libraries.
    const traces = {
      bzip2: 'BZ2_bzCompress',
      jemalloc: 'mallocx',
      liburing: 'io_uring_queue_init',
      lz4: 'LZ4_compress',
      snappy: 'N6snappy',
      xxhash: 'XXH3_',
      zlib: 'deflateInit',
      zstd: 'ZSTD_compress',
    };
    for (const [name, trace] of Object.entries(traces)) {
      expect({ name, isLinked: binary.includes(trace) }).toEqual({ name, isLinked: versions.has(name) });
      expect({ name, hasVersion: binary.includes(versions.get(name) ?? '') }).toEqual({
        name,
        hasVersion: true,
      });
    }
  });
});

describe('the build', () => {
  let folder: string;
  beforeEach(() => void (folder = mkdtempSync(path.join(os.tmpdir(), 'agentstate-sbom-'))));
  afterEach(() => rmSync(folder, { recursive: true }));

  test.each([
    ['is bundled without a license text', { name: 'a', license: 'MIT' }, 'NOTICE'],
    ['declares no SPDX license', { name: 'a' }, 'LICENSE'],
    ['but 0.0.1 is bundled', { name: 'glob', license: 'MIT' }, 'LICENSE'],
  ])('rejects a package: %s', (problem, manifest, file) => {
    writeFileSync(path.join(folder, 'package.json'), JSON.stringify({ version: '0.0.1', ...manifest }));
    writeFileSync(path.join(folder, file), 'A text.');
    const script = "(await import('./components.mjs')).componentOf(process.argv[1])";
    const args = ['--input-type=module', '--eval', script, folder];
    const { status, stderr } = spawnSync(process.execPath, args, { cwd: __dirname, encoding: 'utf8' });
    expect(status).toBe(1);
    expect(/^Error: .*/m.exec(stderr)?.[0]).toContain(problem);
  });
});
