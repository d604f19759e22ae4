import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { ScriptedNode } from '../test/scripted-node';

// Goal: a typed value has the result of its clean form, or an error with the cause, and then nothing is sent.

const node = new ScriptedNode({});
const folder = mkdtempSync(path.join(os.tmpdir(), 'agentstate-input-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

test.each([
  [['put', 'n', 'a', '1', '--ttl', '1h30m'], '"ttl_seconds":5400'],
  [['lease', 'acquire', 'n', 'k', '--ttl', '2 minutes'], '"ttl":120'],
  [['namespaces', 'set', 'n', '--quota-bytes', '1GiB'], '"bytes":1073741824'],
  [['namespaces', 'set', 'n', '--history-retention-seconds', '7d'], '"history_retention_seconds":604800'],
  [['get', 'n', 'a', '--at', '2027-02-03 08:00 +0200'], 'at=2027-02-03T06:00:00.000Z'],
])('%j sends %s', async (args, sent) => {
  await node.run(args);
  expect(node.received.map(({ url = '', body }) => decodeURIComponent(url) + body).join()).toContain(sent);
});

test.each([
  [['get', 'n', 'a', '--at', '2027-02-30T00:00Z'], '--at: "2027-02-30T00:00Z" has the day 30'],
  [['diff', 'n', '--from', '2027-02-03 08:00'], 'has no time zone'],
  [['put', 'n', 'a', '1', '--ttl', '500ms'], 'whole seconds'],
  [['namespaces', 'set', 'n', '--max-bytes', '1M'], 'is not a size'],
  [['put', 'n', 'a', '{"a":1,}'], 'line 1, column 7: JSON allows no comma'],
  [['put', 'n', 'a', '[1e400]'], 'out of range'],
  [['delete', 'n', '--where', '$.a!=1e400'], 'out of range'],
])('%j is refused: %s', async (args, cause) => {
  const { code, err } = await node.run(args);
  expect([code, node.received]).toEqual([2, []]);
  expect(err).toContain(cause);
});

test('a file in Windows-1252 is refused with its name and the position', async () => {
  const file = path.join(folder, 'body.json');
  writeFileSync(file, '{"name":"Müller"}', 'latin1');
  const { err } = await node.run(['put', 'n', 'a', '--file', file]);
  expect(err).toContain(`${file}: line 1, column 11: the byte 0xFC is not valid UTF-8`);
  expect(node.received).toEqual([]);
});
