import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { reader } from './read-variable';
import { StartError } from './start-error';

const NODE_FILE = /^(node\.json|incarnation|rejoin\.json|restore\.json|backup-processes)(\.next)?$|^ballast$/;
const NODE_FOLDER =
  /^(wal|groups|snapshots|shards|lock|backup-work|restore\.building)$|^(quarantine|before-restore)-\d/;

/** Whether a node or a restore creates an entry of this name in a data folder, or in the folder of a shard. */
export const isNodeEntry = (name: string): boolean => NODE_FILE.test(name) || NODE_FOLDER.test(name);

const holdsNode = (folder: string): boolean => existsSync(join(folder, 'node.json'));

/**
 * Returns the data folder. Earlier releases took a CR, quotes or `~` in `DATA_DIR` literally, so a node that they
 * created in such a folder stays there.
 */
export function dataDirOf(environment: NodeJS.ProcessEnv): string {
  const meant = reader(environment)('DATA_DIR') ?? './data';
  const literal = environment['DATA_DIR'] || meant;
  if (literal === meant || !holdsNode(literal)) return meant;
  if (!holdsNode(meant)) return literal;
  const [first, second] = [literal, meant].map((folder) => JSON.stringify(resolve(folder)));
  throw new StartError(
    `DATA_DIR=${JSON.stringify(literal)} is ambiguous: both ${first} and ${second} contain a node. Rename the folder that you don't need.`,
  );
}
