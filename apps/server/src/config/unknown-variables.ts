import { FILE_VARIABLES, VARIABLES } from './variables';

/**
 * Prefixes of this server's variables. An unknown variable with one of them may be a mistake, however little it
 * resembles a known name. Prefixes that many programs share are left out: `HTTP_` (`HTTP_PROXY`), `NODE_` (`NODE_ENV`) and
 * `ADMIN_`.
 */
const OWN_PREFIXES = [
  'CAP_',
  'CLUSTER_',
  'WAL_',
  'WATCH_',
  'RAFT_',
  'HISTORY_',
  'PEER_',
  'NATS_',
  'TLS_',
  'RATE_LIMIT_',
  'SNAPSHOT_',
  'BACKUP_',
  'MAX_BODY',
  'MAX_WATCHERS',
  'MAX_CONNECTIONS_PER_',
  'AUTH_FAILURE',
  'ADMIN_HOST',
  'ADMIN_ON_',
  'ADMIN_PORT',
  'API_WORKER',
  'CORS_ORIGIN',
  'DATA_DIR',
  'DEFAULT_REPLICA',
  'DEV_HOST',
];

/** Variables that Kubernetes and Docker links add for a service named, for example, `cluster`. */
const SERVICE_LINK =
  /_(?:SERVICE_(?:HOST|PORT)(?:_.*)?|PORT(?:_\d+_(?:TCP|UDP|SCTP)(?:_(?:ADDR|PORT|PROTO))?)?|NAME|ENV_.*)$/;

/** Shorter names are too often one letter away from another program's variable. */
const MISSPELLING_MINIMUM_CHARACTERS = 9;

const KNOWN: ReadonlySet<string> = new Set([
  ...Object.keys(VARIABLES),
  ...FILE_VARIABLES.map((variable) => `${variable}_FILE`),
]);

/**
 * Returns a warning for each unknown variable that may be meant for this server: names with one of its prefixes, or
 * within one typo of a known name. None stops the start, because other programs share the environment.
 */
export function unknownVariables(environment: NodeJS.ProcessEnv): readonly string[] {
  return Object.keys(environment)
    .sort()
    .flatMap((name) => {
      if (KNOWN.has(name)) return [];
      const intended = closest(name);
      const hasOwnPrefix = OWN_PREFIXES.some((prefix) => name.startsWith(prefix)) && !SERVICE_LINK.test(name);
      if (!hasOwnPrefix && intended === undefined) return [];
      const hint = intended === undefined ? '' : ` Did you mean ${intended} (${describe(intended)})?`;
      return `${name} is not a variable of this server and is ignored.${hint}`;
    });
}

function describe(name: string): string {
  const variable = VARIABLES[name as keyof typeof VARIABLES];
  return variable ? `${variable.form}, for example ${variable.example}` : 'the path of a file';
}

function closest(name: string): string | undefined {
  if (name.length < MISSPELLING_MINIMUM_CHARACTERS) return undefined;
  for (const known of KNOWN) {
    if (known.length >= MISSPELLING_MINIMUM_CHARACTERS && isOneTypoAway(name, known)) return known;
  }
  return undefined;
}

/**
 * Whether one letter is missing, added or changed, or two adjacent letters are swapped (Damerau–Levenshtein distance
 * 1).
 */
function isOneTypoAway(left: string, right: string): boolean {
  if (Math.abs(left.length - right.length) > 1) return false;
  let start = 0;
  while (start < left.length && left[start] === right[start]) start++;
  let end = 0;
  const shorter = Math.min(left.length, right.length);
  while (end < shorter - start && left.at(-1 - end) === right.at(-1 - end)) end++;
  const leftRest = left.slice(start, left.length - end);
  const rightRest = right.slice(start, right.length - end);
  if (leftRest.length <= 1 && rightRest.length <= 1) return true;
  return leftRest.length === 2 && leftRest === [...rightRest].reverse().join('');
}
