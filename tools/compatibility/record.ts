// Adds the public names of a release to released-names.txt: `node dist/tools/compatibility/record.js [built checkout]`.
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { currentNames } from './current-names';
import { formatNames, RELEASED_FILE, releasedNames } from './names';

const ROOT = path.join(__dirname, '../../..');

void currentNames(ROOT, path.resolve(process.argv[2] ?? ROOT)).then((names) => {
  writeFileSync(path.join(ROOT, RELEASED_FILE), formatNames([...releasedNames(ROOT), ...names]));
});
