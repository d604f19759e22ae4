import path from 'node:path';
import { currentNames } from '../../tools/compatibility/current-names';
import { formatNames, releasedNames } from '../../tools/compatibility/names';

const ROOT = path.join(__dirname, '../..');

/** Goal: programs written for any release keep working. Method: compare the names of this build with the recorded ones. */
test('every released route, field, tool, option, variable, metric, chart value, SDK export and shape of a tuple exists', async () => {
  const current = new Set((await currentNames(ROOT)).map(String));
  const released = releasedNames(ROOT);
  expect(released).toContainEqual(['variables', 'DATA_DIR']);
  expect(released).toContainEqual(['python agentstate tuple RunEvent', '(type,data,offset,step)']);
  expect(formatNames(released.filter((name) => !current.has(String(name))))).toBe('');
});
