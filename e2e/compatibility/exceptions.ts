import type { Release } from './releases';

/** Examples or tests of a release that must fail with today's code. A break of a released program doesn't belong here. */
interface Exception {
  readonly release: string;
  /** `manual`, or the folder of a suite of tests, such as `e2e/sdk` or `sdks/python/client`. */
  readonly source: string;
  /** As a failed check prints them: `page:line`, `page:line > missing output`, or `file > test`. */
  readonly names: readonly string[];
  readonly reason: string;
}

const HISTORY_COLUMN = 'The table of `backup list` has the further column HISTORY at its end.';
const NOTE_OF_CHILD =
  'It lists all stored objects of a parent, which also has a note with the digest of its call.';
const NODE_COLUMNS = 'The table of nodes in `cluster status` has further columns at its end.';

export const EXCEPTIONS: readonly Exception[] = [
  {
    release: '0.4.0',
    source: 'manual',
    names: ['docs/how-to/backup-and-restore.md:38 > FROM … UNTIL … CLUSTER'],
    reason: HISTORY_COLUMN,
  },
  {
    release: '0.4.0',
    source: 'sdks/python/client',
    names: ['tests.test_runs > test_a_wait_for_a_run_that_was_just_sent_needs_no_first_request'],
    reason: 'It replaces a constant of the private module `runs._routes`, which has moved.',
  },
  {
    release: '0.4.0',
    source: 'sdks/python/client',
    names: [
      'tests.test_runs > test_case[typescript-0-a stop reaches the descendants]',
      'tests.test_runs > test_case[sync-0-a stop reaches the descendants]',
    ],
    reason: NOTE_OF_CHILD,
  },
  {
    release: '0.4.0',
    source: 'e2e/sdk',
    names: [
      'e2e/sdk/sdk-runs.e2e.ts > with the typescript worker, which suspends after 0 s a stop reaches the descendants',
    ],
    reason: NOTE_OF_CHILD,
  },
  {
    release: '0.4.0',
    source: 'e2e/objects',
    names: [
      'e2e/objects/erase.e2e.ts > an erasure reaches every file, despite a follower that is down and a leader that crashes',
    ],
    reason:
      "Its control searches the bytes of table files, and can't decompress their zstd. Today's version of it can.",
  },
  {
    release: '0.3.0',
    source: 'manual',
    names: ['docs/how-to/backup-and-restore.md:195 > FROM … UNTIL … CLUSTER'],
    reason: HISTORY_COLUMN,
  },
  {
    release: '0.3.0',
    source: 'manual',
    names: ['docs/tutorials/local-cluster.md:34 > REGION          NODE    ALIVE  URL … VERSION'],
    reason: NODE_COLUMNS,
  },
  {
    release: '0.2.0',
    source: 'manual',
    names: ['docs/how-to/backup-and-restore.md:267 > FROM … UNTIL … CLUSTER'],
    reason: HISTORY_COLUMN,
  },
  {
    release: '0.2.0',
    source: 'manual',
    names: ['docs/operations/region-loss.md:13 > REGION …NODE …ALIVE …URL …VERSION'],
    reason: NODE_COLUMNS,
  },
  {
    release: '902c2d48',
    source: 'manual',
    names: ['docs/how-to/backup-and-restore.md:312 > FROM … UNTIL … CLUSTER'],
    reason: HISTORY_COLUMN,
  },
  {
    release: '902c2d48',
    source: 'manual',
    names: [
      'docs/how-to/run-a-cluster.md:73 > …node-4 …http://127.0.0.1:8084',
      'docs/operations/region-loss.md:12 > REGION …NODE …ALIVE …URL',
      'docs/tutorials/local-cluster.md:34 > REGION          NODE    ALIVE  URL',
    ],
    reason: NODE_COLUMNS,
  },
  {
    release: '902c2d48',
    source: 'manual',
    names: ['docs/how-to/use-the-sdks.md:14 > agentstate-client-0.1.0.tgz'],
    reason: "The name of the packed client contains today's version.",
  },
  {
    release: '2e82a0d9',
    source: 'manual',
    names: ['docs/tutorials/local-cluster.md:33 > REGION          NODE    ALIVE  URL'],
    reason: NODE_COLUMNS,
  },
  {
    release: 'db08f05b',
    source: 'manual',
    names: [
      'README.md:349 > REGION          NODE    ALIVE  URL',
      'docs/cluster.md:79 > …node-4 …http://127.0.0.1:8084',
    ],
    reason: NODE_COLUMNS,
  },
  {
    release: 'db08f05b',
    source: 'manual',
    names: ['README.md:198'],
    reason:
      'It packs the client from `libs/client` in the repository. That folder is `sdks/typescript/client` in later releases.',
  },
  {
    release: 'db08f05b',
    source: 'manual',
    names: ['README.md:258 > signature   good: signed with this key'],
    reason: '`token inspect` words the same result as `good: matches the key`.',
  },
  {
    release: 'db08f05b',
    source: 'manual',
    names: ['README.md:369 > 2 …eu-west-1 …1 …node-2 …'],
    reason:
      'The local cluster starts with three data groups instead of one, so the group of the pinned namespace has the number 4.',
  },
];

/** The error of each failed example or test, by its name. */
export type Failures = Map<string, string>;

/** Returns the names of the examples or tests that must fail. */
export function exceptionsOf(release: Release, source: string): string[] {
  return EXCEPTIONS.filter((entry) => entry.release === release.name && entry.source === source).flatMap(
    ({ names }) => names,
  );
}

/** Throws unless exactly the `exceptions` have failed. */
export function expectFailures(failures: Failures, exceptions: readonly string[]): void {
  const unexpected = [...failures].filter(([name]) => !exceptions.includes(name));
  const obsolete = exceptions.filter((name) => !failures.has(name));
  // The names come first, because the summary of the checks keeps only the start of an error.
  const problems = [
    ...unexpected.map(([name]) => `Fails with today's code: ${name}`),
    ...obsolete.map((name) => `Does not fail, so remove it from exceptions.ts: ${name}`),
    ...unexpected.map(([name, error]) => `\n${name}\n${error}`),
  ];
  if (problems.length > 0) throw new Error(problems.join('\n'));
}
