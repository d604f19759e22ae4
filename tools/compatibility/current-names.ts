import path from 'node:path';
import type { Name } from './names';
import { chartNames, commandNames, variableNames } from './program-names';
import { pythonNames, typescriptNames } from './sdk-names';
import { serverNames } from './server-names';

/** Returns the public names of a built checkout. `root` is the checkout that contains these tools. */
export async function currentNames(root: string, checkout = root): Promise<Name[]> {
  const ofProcesses = await Promise.all([
    serverNames(checkout),
    commandNames(checkout),
    variableNames(checkout),
  ]);
  return [
    ...ofProcesses.flat(),
    ...chartNames(checkout),
    ...typescriptNames(checkout),
    ...pythonNames(checkout, path.join(root, 'tools/compatibility/python_names.py')),
  ];
}
