import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { mintingKey } from './signing-keys';

// Goal: the error for a missing key names the setting that the user must correct.

test.each([{}, { kid: 'active' }])('names an empty key file, with the options %j', (options) => {
  const folder = mkdtempSync(join(tmpdir(), 'agentstate-'));
  const file = join(folder, 'key');
  writeFileSync(file, '\n');
  expect(() => mintingKey(options, { CAP_KEY_ACTIVE_FILE: file })).toThrow(
    `CAP_KEY_ACTIVE_FILE names the empty file ${file}`,
  );
  rmSync(folder, { recursive: true });
});
