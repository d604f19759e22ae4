/** Loaded before the program (`node --import`). Once the file HANG_IF_EXISTS exists, no write to a file completes. */
import fs from 'node:fs';

const STDERR = 2;

for (const name of ['write', 'writev']) {
  const original = fs[name];
  fs[name] = (descriptor, ...rest) => {
    if (descriptor <= STDERR || !fs.existsSync(process.env['HANG_IF_EXISTS'])) original(descriptor, ...rest);
  };
}
