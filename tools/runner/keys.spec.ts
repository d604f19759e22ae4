import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { parseEnv } from 'node:util';

// Goal: `npm run keys` never replaces an existing key. Method: one file in the forms that people save.

const CLEAN = 'CAP_KEY_ACTIVE=first=\nCAP_KEY_NEXT=second=\nCAP_KEY_NEXT_ID=b\nCLUSTER_SECRET=third\n';

function afterKeys(content: string | Buffer, ...options: string[]): Buffer {
  const file = path.join(mkdtempSync(path.join(tmpdir(), 'keys-')), '.env');
  writeFileSync(file, content);
  execFileSync(process.execPath, [path.join(__dirname, '../run.mjs'), 'keys', '--file', file, ...options]);
  return readFileSync(file);
}

const valuesIn = (file: Buffer) => parseEnv(file.toString().replaceAll(/ *= */g, '='));

test.each<[string, string | Buffer]>([
  ['export', CLEAN.replaceAll(/^C/gm, 'export C')],
  ['spaces', CLEAN.replaceAll(/^(\w+)=/gm, '  $1 = ').replaceAll(/^ +/gm, '\t')],
  ['a byte order mark and CRLF', `\uFEFF${CLEAN.replaceAll('\n', '\r\n')}`],
  ['UTF-16', Buffer.from(`\uFEFF${CLEAN}`, 'utf16le')],
  ['quotes and comments', CLEAN.replaceAll(/=(.*)/g, '="$1" # keep')],
  ['an empty assignment before the real one', `CAP_KEY_ACTIVE=\n${CLEAN}`],
])('keeps and rotates the keys of a file with %s', (_, content) => {
  const text = afterKeys(content).toString();
  expect(text.match(/first=|second=|third/g)).toEqual(['first=', 'second=', 'third']);
  expect(text.match(/CLUSTER_SECRET|CAP_KEY_NEXT\b|CAP_KEY_ACTIVE_ID/g)).toHaveLength(3);
  expect(valuesIn(afterKeys(content, '--next'))).toMatchObject({
    CAP_KEY_ACTIVE: 'second=',
    CAP_KEY_ACTIVE_ID: 'b',
  });
});

test('keeps the bytes of other lines, and adds no key that a file provides', () => {
  const lines = Buffer.from('# Müller\nCAP_KEY_ACTIVE_FILE=/run/key\n', 'latin1');
  const file = afterKeys(lines);
  expect(file.subarray(0, lines.length)).toEqual(lines);
  expect(valuesIn(file)).not.toHaveProperty('CAP_KEY_ACTIVE');
});

test('an existing key without an id keeps the default id, which its tokens carry', () => {
  expect(valuesIn(afterKeys(CLEAN))).toMatchObject({ CAP_KEY_ACTIVE_ID: 'active' });
});
