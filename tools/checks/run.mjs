// @ts-check
import { writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { SETS } from './list.mjs';
import { providePrograms } from './programs.mjs';

/** @import { Check } from './list.mjs' */

const USAGE = `usage: npm test -- [options] [name...]

  name            run this check; "e2e" also selects "e2e/cluster"
  --only a,b      the same, for names with commas between them
  --set NAME      run a set: ${Object.keys(SETS).join(', ')}
  --full          the same as --set full
  --shard 1/4     run the first of four parts of about equal duration
  --list          print the selected checks, and run none
  --install       install missing Debian packages
  --summary FILE  write the numbers of passed and failed tests, and the failures
`;

const OPTIONS = /** @type {const} */ ({
  only: { type: 'string' },
  set: { type: 'string', default: 'test' },
  full: { type: 'boolean' },
  shard: { type: 'string', default: '1/1' },
  list: { type: 'boolean' },
  install: { type: 'boolean', default: false },
  summary: { type: 'string' },
});

/**
 * Runs the checks that the arguments select, prints the total, and resolves to the exit code.
 * @param {Check[]} list
 * @param {string[]} args
 * @param {() => Promise<void>} prepare Installs the npm packages and builds.
 * @returns {Promise<number>}
 */
export async function runChecks(list, args, prepare) {
  let options, checks;
  try {
    const { values, positionals } = parseArgs({ args, options: OPTIONS, allowPositionals: true });
    options = values;
    const names = [...positionals, ...(options.only?.split(',') ?? [])];
    const selected = names.length > 0 ? named(list, names) : inSet(list, options.full ? 'full' : options.set);
    checks = shardOf(selected, options.shard);
  } catch (error) {
    process.stderr.write(`${/** @type {Error} */ (error).message}\n\n${USAGE}`);
    return 2;
  }
  if (options.list) {
    for (const { name, set, seconds, needs = [] } of checks)
      console.log(name.padEnd(24), set.padEnd(10), `${seconds} s`.padStart(7), '', ...needs);
    return 0;
  }

  process.env['PATH'] += ':/usr/sbin:/usr/local/go/bin';
  // Some machines set this. Every Python process would then compile its framework again.
  delete process.env['PYTHONDONTWRITEBYTECODE'];
  const interruption = new AbortController();
  process.once('SIGINT', () => interruption.abort());
  const programs = new Set(checks.flatMap(({ needs = [], uses = [] }) => [...needs, ...uses]));
  const [problems] = await Promise.all([providePrograms([...programs], options.install), prepare()]);
  // This module imports a package, which a fresh clone has only after `prepare`.
  const { counts, runQueue } = await import('./queue.mjs');
  const sum = await runQueue(checks, problems, interruption.signal);

  // These come last, because CI systems often keep only the end of a log.
  const failures = sum.failed.map((text) => `FAIL ${text.replaceAll('\n', '\n     ')}\n`).join('');
  for (const text of new Set(sum.skipped)) console.log(`skip ${text}`);
  console.log(failures + counts(sum));
  if (options.summary) writeFileSync(options.summary, `${sum.passed} ${sum.failed.length}\n${failures}`);
  return sum.failed.length === 0 ? 0 : 1;
}

/** @type {(list: Check[], names: string[]) => Check[]} */
function named(list, names) {
  const found = names.flatMap((wanted) => {
    const checks = list.filter(({ name, alias }) => [name, name.split('/')[0], alias].includes(wanted));
    if (checks.length === 0) throw new Error(`Unknown check "${wanted}". --full --list prints all names.`);
    return checks;
  });
  return [...new Set(found)];
}

/** @type {(list: Check[], name: string) => Check[]} */
function inSet(list, name) {
  const included = new Map(Object.entries(SETS)).get(name);
  if (included === undefined) throw new Error(`Unknown set "${name}".`);
  return list.filter(({ set }) => included.includes(set));
}

/**
 * Returns a part of the checks, longest first. If there are more parts than checks, Jest divides the files of each.
 * @type {(checks: Check[], shard: string) => Check[]}
 */
function shardOf(checks, shard) {
  const [own = 0, count = 0] = /^\d+\/\d+$/.test(shard) ? shard.split('/').map(Number) : [];
  if (own < 1 || own > count) throw new Error(`Invalid shard "${shard}".`);
  const longestFirst = checks.toSorted((a, b) => b.seconds - a.seconds);
  if (count > checks.length)
    return longestFirst.map((check) => ({ ...check, command: `TEST_SHARD=${shard}; ${check.command}` }));
  const loads = Array.from({ length: count }, () => 0);
  return longestFirst.filter(({ seconds }) => {
    const least = Math.min(...loads);
    const part = loads.indexOf(least);
    loads[part] = least + seconds;
    return part === own - 1;
  });
}
