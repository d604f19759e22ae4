#!/usr/bin/env node
// The command of the npm package. Unlike bin/agentstate, it starts without a shell, so its client commands also work on
// Windows.
const FLAGS = ['--max-semi-space-size=32', '--heap-growing-percent=300'];
const GLIBC_TUNABLES =
  'glibc.malloc.arena_max=2:glibc.malloc.mmap_threshold=1048576:glibc.malloc.trim_threshold=2097152';

// V8 reads the first flag only at its start. Node has `execve` from version 22.15 on.
if (
  ['serve', 'dev'].includes(process.argv[2]) &&
  process.execve &&
  process.platform !== 'win32' &&
  !process.execArgv.includes(FLAGS[0])
) {
  process.execve(
    process.execPath,
    [process.execPath, ...process.execArgv, ...FLAGS, ...process.argv.slice(1)],
    { GLIBC_TUNABLES, ...process.env },
  );
}
// The stored code is valid only with these flags.
for (const flag of FLAGS) require('node:v8').setFlagsFromString(flag);
require('./agentstate');
