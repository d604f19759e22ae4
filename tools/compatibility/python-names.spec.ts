import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { pythonNames } from './sdk-names';

// Goal: a released tuple can't change its shape unnoticed. Method: read the names of a small package.

test('the fields of each reachable tuple are one name', () => {
  const root = mkdtempSync(path.join(tmpdir(), 'agentstate-'));
  const folder = path.join(root, 'sdks/python/client/src/demo');
  mkdirSync(path.join(folder, 'lists'), { recursive: true });
  writeFileSync(path.join(folder, '__init__.py'), '__all__ = []');
  const lines = [
    '__all__ = ["Summary"]',
    'class Summary(NamedTuple):\n  id: str\n  last: Preview | None\n  title: str = ""',
    'class Preview(NamedTuple):\n  role: str',
    'class Internal(NamedTuple):\n  id: str',
  ];
  writeFileSync(path.join(folder, 'lists/__init__.py'), lines.join('\n'));
  const names = pythonNames(root, path.join(__dirname, 'python_names.py'));
  rmSync(root, { recursive: true });
  expect(names).toEqual([
    ['python demo tuple Summary', '(id,last,title)'],
    ['python demo tuple Preview', '(role)'],
  ]);
});
