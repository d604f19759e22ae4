import { readFileSync } from 'node:fs';
import path from 'node:path';

const ROOT = path.join(__dirname, '../..');

/** Returns the Node flags in the matching line of a file. */
function flagsOf(file: string, line: RegExp): readonly string[] {
  const found = readFileSync(path.join(ROOT, file), 'utf8')
    .split('\n')
    .find((text) => line.test(text));
  if (found === undefined) throw new Error(`${file} has no line that matches ${line.source}`);
  return (found.split('bin/agentstate')[0] ?? '').match(/--[a-z][a-z-]*=[^\s"',]+/g) ?? [];
}

/**
 * Goal: every way to start a node uses the same Node flags. Method: compare them with those in bin/agentstate.
 */
test.each([
  ['bin/installed.cjs', /^const FLAGS/],
  ['Dockerfile', /^ENTRYPOINT .*agentstate/],
  ['deploy/helm/templates/configmap.yaml', /exec node .*agentstate serve/],
])('%s uses the Node flags of bin/agentstate', (file, line) => {
  const flags = flagsOf('bin/agentstate', /exec /);
  expect(flags).not.toEqual([]);
  expect(flagsOf(file, line)).toEqual(flags);
});

test.each(['bin/installed.cjs', 'Dockerfile'])('%s configures the allocator like bin/agentstate', (file) => {
  const tunablesOf = (name: string) =>
    readFileSync(path.join(ROOT, name), 'utf8').match(/glibc\.[\w.]+=\d+/g);
  expect(tunablesOf(file)).not.toBeNull();
  expect(tunablesOf(file)).toEqual(tunablesOf('bin/agentstate'));
});

test('the image, the wheel, the benchmarks and the README use the Node of .nvmrc', () => {
  const read = (file: string) => readFileSync(path.join(ROOT, file), 'utf8');
  const major = Number(read('.nvmrc'));
  expect(read('Dockerfile')).toContain(`NODE_IMAGE=node:${major}-`);
  expect(read('sdks/python/server/pyproject.toml')).toContain(`,<${major + 1}"`);
  for (const file of ['README.md', 'bench/README.md']) expect(read(file)).toContain(`Node ${major}`);
});
