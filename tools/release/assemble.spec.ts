import { execFileSync, spawnSync, type SpawnSyncReturns } from 'node:child_process';
import { hash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';

// Goal: the workflow attests the digests that the archive of an image contains. Method: assemble two minimal builds.

const { version } = JSON.parse(readFileSync(path.join(__dirname, '../../package.json'), 'utf8')) as {
  version: string;
};
const BASE = { name: 'docker.io/library/node:24', version: `sha256:${'0'.repeat(64)}` };
const PURLS = ['pkg:deb/debian/libc6@2.36', 'pkg:generic/node@24.0.0', 'pkg:npm/fastify@5.0.0'];

let cwd: string;
beforeEach(() => {
  cwd = mkdtempSync(path.join(os.tmpdir(), 'agentstate-assemble-'));
  write('release/a.whl', 'a wheel');
});
afterEach(() => rmSync(cwd, { recursive: true }));

function write(file: string, text: string): void {
  mkdirSync(path.dirname(path.join(cwd, file)), { recursive: true });
  writeFileSync(path.join(cwd, file), text);
}

/** Writes the output of the job `images`, and returns the digest of the manifest. */
function writeBuild(architecture: string, purls: readonly string[] = PURLS): string {
  const build = `images/server/${architecture}`;
  const blob = (kind: string, content: object): { mediaType: string; digest: string; size: number } => {
    const text = JSON.stringify(content);
    const digest = hash('sha256', text);
    write(`${build}/blobs/sha256/${digest}`, text);
    return {
      mediaType: `application/vnd.oci.image.${kind}.v1+json`,
      digest: `sha256:${digest}`,
      size: text.length,
    };
  };
  const Labels = {
    'org.opencontainers.image.base.name': BASE.name,
    'org.opencontainers.image.base.digest': BASE.version,
  };
  const manifest = blob('manifest', {
    config: blob('config', { os: 'linux', architecture, config: { Labels } }),
  });
  write(`${build}/index.json`, JSON.stringify({ manifests: [manifest] }));
  write(`${build}/oci-layout`, '{"imageLayoutVersion":"1.0.0"}');
  const sbom = { metadata: { component: {} }, components: purls.map((purl) => ({ purl })) };
  write(`${build}.cdx.json`, JSON.stringify(sbom));
  return manifest.digest.replace('sha256:', '');
}

const assemble = (): SpawnSyncReturns<string> =>
  spawnSync(process.execPath, [path.join(__dirname, 'assemble.mjs'), 'release', 'images'], {
    cwd,
    encoding: 'utf8',
  });

test('joins the builds under one index, and names the subjects of each SBOM', () => {
  const builds = ['amd64', 'arm64'].map((architecture) => ({
    architecture,
    name: `server-${version}-linux-${architecture}`,
    digest: writeBuild(architecture),
  }));
  const { stdout, stderr } = assemble();
  expect(stderr).toBe('');

  const read = (file: string): string => readFileSync(path.join(cwd, 'release', file), 'utf8');
  const archive = `server-${version}.oci.tar`;
  const extract = (file: string): string =>
    execFileSync('tar', ['-xOf', `release/${archive}`, file], { cwd, encoding: 'utf8' });
  const indexDigest = /sha256:(\w+)/.exec(extract('index.json'))![1]!;
  const index = extract(`blobs/sha256/${indexDigest}`);
  expect(hash('sha256', index)).toBe(indexDigest);
  expect(JSON.parse(index)).toMatchObject({
    manifests: builds.map(({ architecture, digest }) => ({
      digest: `sha256:${digest}`,
      platform: { architecture },
    })),
  });

  expect(JSON.parse(stdout)).toEqual([
    { sbom: 'a.whl.cdx.json', subjects: `${hash('sha256', 'a wheel')}  a.whl` },
    ...builds.map(({ name, digest }) => ({
      sbom: `${name}.cdx.json`,
      subjects: `${indexDigest}  server\n${digest}  ${name}`,
    })),
  ]);
  for (const { name, digest } of builds) {
    expect(hash('sha256', extract(`blobs/sha256/${digest}`))).toBe(digest);
    expect(read('IMAGE-DIGESTS')).toContain(`${digest}  ${name}\n`);
    expect(JSON.parse(read(`${name}.cdx.json`))).toMatchObject({
      metadata: { component: { pedigree: { ancestors: [BASE] } } },
    });
  }
  expect(read('SHA256SUMS')).toContain(`${hash('sha256', read(archive))}  ${archive}\n`);
});

test.each(PURLS)('rejects an SBOM without %s', (omitted) => {
  writeBuild(
    'amd64',
    PURLS.filter((purl) => purl !== omitted),
  );
  const { status, stderr } = assemble();
  expect(status).toBe(1);
  expect(stderr).toContain(`lacks ${omitted.split('@')[0]}`);
});
