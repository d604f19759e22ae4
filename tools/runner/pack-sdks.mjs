// Packs the built TypeScript client and adapters into dist/packages, from where `agentstate add` installs them.
import { execSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { inRoot, ROOT } from './root.mjs';

const DESTINATION = 'dist/packages';

const folders = readdirSync(inRoot('sdks/typescript'))
  .map((name) => `./sdks/typescript/${name}`)
  .filter((folder) => existsSync(inRoot(folder, 'package.json')));
rmSync(inRoot(DESTINATION), { recursive: true, force: true });
mkdirSync(inRoot(DESTINATION), { recursive: true });
// An npm command that runs this script passes its own options on.
const options = `--ignore-scripts --dry-run=false --loglevel=error --pack-destination=${DESTINATION}`;
execSync(`npm pack ${options} ${folders.join(' ')}`, { cwd: ROOT });
