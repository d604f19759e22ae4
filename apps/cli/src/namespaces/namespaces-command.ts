import { Command, Option } from 'commander';
import { ApiError, PermissionDeniedError } from '#client';
import type { DiskShortage, SearchSettings } from '#client';
import { describeBytes } from '#contracts';
import { type ConnectionOptions, forPeople, withClient, withConnectionOptions } from '../client/connection';
import { diskWaitLines } from '../client/disk-waits';
import { printJson } from '../client/printing';
import { collected } from '../client/values';
import { AdminClient } from '../cluster/admin-client';
import { type RequestOptions, CONNECTION_HELP, requestCommand, print } from '../cluster/request-command';
import { table } from '../cluster/table';
import { type Terminal, UsageError } from '../terminal';
import { describeSeconds, durationSeconds, sizeBytes } from '../token/duration';
import { deleteCommand, pathOf, removalCommand, removeCommand } from './ending-commands';
import { listNamespaces, type NamespaceList, reportUnreachable } from './namespace-list';
import { reopenCommand } from './reopen-command';

const NO_LIST: NamespaceList = { namespaces: [], failure: undefined };
/** Each attempt already waits for an election, and an error still has the reachable namespaces. */
const LIST_RETRY = { maxRetries: 2 };

const LIST_HELP = `${CONNECTION_HELP}
The table shows namespaces with settings, and those with objects that the token may read. The JSON output has only the
settings; "namespaces usage" lists all names as JSON.

Examples:
  $ agentstate namespaces list
  $ agentstate namespaces list --output json
`;
const GET_HELP = `${CONNECTION_HELP}
Examples:
  $ agentstate namespaces get agent://demo
`;
const SET_HELP = `${CONNECTION_HELP}
Replaces all settings: omitted ones return to their defaults. If the placement changes, existing data moves to the new
one; writes to the namespace pause briefly during the move. A pattern applies to every namespace that begins with it;
quote it, so that the shell doesn't expand the *.

Examples:
  $ agentstate namespaces set 't/eu/*' --regions eu-west-1 --quota-bytes 1GiB
  $ agentstate namespaces set agent://demo --regions eu-west-1,eu-central-1 --replicas 3
  $ agentstate namespaces set agent://demo --regions eu-west-1 --read-replicas eu-west-1=1
  $ agentstate namespaces set agent://demo --max-qps 500 --max-bytes 64KiB
  $ agentstate namespaces set agent://demo --quota-objects 100000 --quota-bytes 1GiB --audit writes
  $ agentstate namespaces set agent://demo --index '$.status' --index '$.owner.id'
  $ agentstate namespaces set agent://memory --search-text '$.text' --search-vector '$.embedding' --dimensions 384
`;
const USAGE_HELP = `
Lists the namespaces with objects that the token may read. Needs a token with GET. A node omits the namespaces that are
pinned to other regions, so run the command in each region.

Examples:
  $ agentstate namespaces usage
  $ agentstate namespaces usage --prefix agent://team- --output json
`;

export function namespacesCommand(terminal: Terminal): Command {
  return new Command('namespaces')
    .description('manage region pins, limits and indexes of namespaces')
    .addCommand(listCommand(terminal))
    .addCommand(usageCommand(terminal))
    .addCommand(getCommand(terminal))
    .addCommand(setCommand(terminal))
    .addCommand(deleteCommand(terminal))
    .addCommand(removeCommand(terminal))
    .addCommand(removalCommand(terminal))
    .addCommand(reopenCommand(terminal));
}

function listCommand(terminal: Terminal): Command {
  return requestCommand('list', LIST_HELP)
    .description('list the namespaces with their settings')
    .action(async (options: RequestOptions) => {
      const all = (await new AdminClient(options, terminal).send('GET', '/admin/namespaces')) as Namespace[];
      const list = options.output === 'json' ? NO_LIST : await namespacesWithObjects(options, terminal);
      const others = list.namespaces.map(({ ns }) => ns);
      const configured = new Set(all.map(({ ns }) => ns));
      print(
        terminal,
        options,
        all,
        explainNamespaces(
          all,
          others.filter((ns) => !configured.has(ns)),
        ),
      );
      reportUnreachable(list, terminal);
    });
}

function namespacesWithObjects(options: RequestOptions, terminal: Terminal): Promise<NamespaceList> {
  return withClient(
    options,
    terminal,
    async (client) => {
      try {
        return await listNamespaces(client);
      } catch (error) {
        const isAdminPort = error instanceof ApiError && error.code === 'unknown_route';
        if (!isAdminPort && !(error instanceof PermissionDeniedError)) throw error;
        const reason = isAdminPort ? 'the admin port does not list them' : 'the token lacks GET';
        terminal.err(`Namespaces without settings are not shown, because ${reason}.\n`);
        return NO_LIST;
      }
    },
    { retry: LIST_RETRY },
  );
}

function usageCommand(terminal: Terminal): Command {
  return withConnectionOptions(new Command('usage'))
    .description('list namespaces with their number of objects and bytes')
    .option('--prefix <text>', 'only names with this prefix')
    .addHelpText('after', USAGE_HELP)
    .action(async (options: ConnectionOptions & { readonly prefix?: string }) => {
      const { prefix } = options;
      const list = await withClient(options, terminal, (client) => listNamespaces(client, prefix), {
        retry: LIST_RETRY,
      });
      const all = list.namespaces;
      if (!forPeople(options, terminal)) for (const one of all) printJson(terminal, one);
      else {
        const rows = all.map((one) => [
          one.ns,
          `${one.objects}`,
          describeBytes(one.bytes),
          describeBytes(one.history_bytes),
          `${describeSeconds(one.history_retention_seconds)}, ${describeBytes(one.history_retention_bytes)}`,
        ]);
        terminal.out(table([['NAMESPACE', 'OBJECTS', 'BYTES', 'HISTORY', 'RETENTION'], ...rows]));
      }
      reportUnreachable(list, terminal);
    });
}

function getCommand(terminal: Terminal): Command {
  return requestCommand('get', GET_HELP)
    .description('show the settings and the placement of a namespace')
    .argument('<namespace>', 'name of the namespace, or a pattern such as t/eu/*')
    .action(async (ns: string, options: RequestOptions) => {
      const one = (await new AdminClient(options, terminal).send('GET', pathOf(ns))) as Namespace;
      print(terminal, options, one, explainNamespaces([one]));
    });
}

function setCommand(terminal: Terminal): Command {
  return requestCommand('set', SET_HELP)
    .description('replace the settings of a namespace')
    .argument('<namespace>', 'name of the namespace, or a pattern such as t/eu/*')
    .option('--regions <list>', 'pin the namespace to these regions, comma-separated (default: any region)')
    .addOption(new Option('--unpin', 'confirm that its region pin is removed').conflicts('regions'))
    .option('--home-region <region>', 'region that leads the namespace (default: follow the callers)')
    .option('--reads <mode>', 'quorum (default), or lease: no round trip, but relies on clocks')
    .option(
      '--runs <mode>',
      'open (default), or protected: only their routes change runs, and answers need ANSWER',
    )
    .option('--replicas <number>', 'number of voting replicas (default: DEFAULT_REPLICAS of the cluster)')
    .option('--read-replicas <list>', 'additional read-only replicas: region=number, comma-separated')
    .option('--max-qps <number>', 'maximum requests per second and node')
    .option('--max-running <number>', 'maximum number of runs that are running at once, across all workers')
    .option('--max-bytes <size>', 'maximum size of a request body')
    .option('--quota-objects <number>', 'maximum number of objects (default: QUOTA_OBJECTS)')
    .option('--quota-bytes <size>', 'maximum size of all objects and streams (default: QUOTA_BYTES)')
    .option('--quota-streams <number>', 'maximum number of streams (default: QUOTA_STREAMS)')
    .option('--audit <level>', 'requests to log: none, writes or all (default: AUDIT_DATA_ACCESS)')
    .option('--history-retention-seconds <time>', 'retention time of the history: 3600, 12h or 7d')
    .option('--history-retention-bytes <size>', 'maximum size of the history')
    .option('--history-retention-commits <number>', 'retention of the history in commits')
    .option('--index <path>', 'JSON path in the body to index; repeatable', collected)
    .option(
      '--search-text <path>',
      'JSON path of searchable text; repeatable (default: the whole body)',
      collected,
    )
    .option('--search-vector <path>', 'JSON path of the embedding; requires --dimensions')
    .option('--dimensions <number>', 'length of the embedding')
    .option('--metric <name>', 'cosine (default), dot or euclidean')
    .action(async (ns: string, options: RequestOptions & SettingOptions) => {
      const settings = settingsOf(options);
      const admin = new AdminClient(options, terminal);
      const pin = 'regions' in settings ? undefined : await pinOf(admin, ns);
      const one = (await admin.send('PUT', pathOf(ns), settings)) as Namespace;
      print(terminal, options, one, explainNamespaces([one]));
      if (pin && !regionsOf(one))
        terminal.err(
          `${ns} is no longer pinned to ${pin.join(', ')}, so its data moves to all regions. To keep the pin, repeat the command with --regions ${pin.join()}.\n`,
        );
    });
}

/** A namespace without settings has none. Any other error also fails the request that follows. */
async function pinOf(admin: AdminClient, ns: string): Promise<readonly string[] | null | undefined> {
  const before = await admin.send('GET', pathOf(ns)).catch(() => undefined);
  return (before as Namespace | undefined)?.regions;
}

/** Options of `namespaces set`, unparsed. */
interface SettingOptions {
  readonly regions?: string;
  readonly unpin?: true;
  readonly homeRegion?: string;
  readonly reads?: string;
  readonly runs?: string;
  readonly replicas?: string;
  readonly readReplicas?: string;
  readonly maxQps?: string;
  readonly maxRunning?: string;
  readonly maxBytes?: string;
  readonly quotaObjects?: string;
  readonly quotaBytes?: string;
  readonly quotaStreams?: string;
  readonly audit?: string;
  readonly historyRetentionSeconds?: string;
  readonly historyRetentionBytes?: string;
  readonly historyRetentionCommits?: string;
  /** One path per option, because a path may contain commas. */
  readonly index?: readonly string[];
  readonly searchText?: readonly string[];
  readonly searchVector?: string;
  readonly dimensions?: string;
  readonly metric?: string;
}

/** Converts the options into a request body; the server validates the values. */
function settingsOf(options: SettingOptions): object {
  return {
    ...(options.regions !== undefined && { regions: listOf(options.regions) }),
    ...(options.unpin && { regions: null }),
    home_region: options.homeRegion,
    reads: options.reads,
    runs: options.runs,
    ...number('replicas', options.replicas),
    ...(options.readReplicas !== undefined && { read_replicas: readReplicasOf(options.readReplicas) }),
    ...number('max_qps', options.maxQps),
    ...number('max_running', options.maxRunning),
    ...number('max_bytes', options.maxBytes),
    quota: quotaOf(options),
    audit: options.audit,
    ...number('history_retention_seconds', options.historyRetentionSeconds),
    ...number('history_retention_bytes', options.historyRetentionBytes),
    ...number('history_retention_commits', options.historyRetentionCommits),
    ...(options.index !== undefined && { indexes: options.index }),
    search: searchOf(options),
  };
}

function quotaOf({ quotaObjects, quotaBytes, quotaStreams }: SettingOptions): object | undefined {
  if ((quotaObjects ?? quotaBytes ?? quotaStreams) === undefined) return undefined;
  return {
    objects: number('quota_objects', quotaObjects)['quota_objects'],
    bytes: number('quota_bytes', quotaBytes)['quota_bytes'],
    streams: number('quota_streams', quotaStreams)['quota_streams'],
  };
}

function searchOf({
  searchText: text,
  searchVector: path,
  dimensions,
  metric,
}: SettingOptions): object | undefined {
  if ((path ?? dimensions ?? metric) === undefined) return text && { text };
  return { text, vector: { path, ...number('dimensions', dimensions), metric } };
}

function listOf(text: string): readonly string[] {
  return text.split(',').map((item) => item.trim());
}

function readReplicasOf(text: string): Readonly<Record<string, number>> {
  const entries = listOf(text).map((item) => {
    const parts = /^([^=]+)=(\d{1,3})$/.exec(item);
    if (parts === null) {
      throw new UsageError(
        `${JSON.stringify(item)} must have the form region=number. Example: --read-replicas eu-west-1=1`,
      );
    }
    return [parts[1] ?? '', Number(parts[2])] as const;
  });
  return Object.fromEntries(entries);
}

/** The end of a field's name gives its unit. */
function number(field: string, text: string | undefined): Readonly<Record<string, number>> {
  if (text === undefined) return {};
  const option = `--${field.replaceAll('_', '-')}`;
  if (field.endsWith('_bytes')) return { [field]: sizeBytes(text, option, 0) };
  if (field.endsWith('_seconds')) return { [field]: durationSeconds(text, option, 0) };
  if (!/^\d{1,15}$/.test(text)) {
    throw new UsageError(`${JSON.stringify(text)} is not a whole number. Example: ${option} 3`);
  }
  return { [field]: Number(text) };
}

/** The fields of an `/admin/namespaces` response that are displayed. */
interface Namespace {
  readonly ns: string;
  readonly regions: readonly string[] | null;
  readonly effective?: { readonly regions: readonly string[] | null };
  readonly home_region?: string;
  readonly reads?: string;
  readonly runs?: string;
  readonly replicas: number;
  readonly read_replicas: Readonly<Record<string, number>>;
  readonly max_qps: number | null;
  readonly max_running?: number;
  readonly max_bytes: number | null;
  readonly quota?: Readonly<Record<string, number>>;
  readonly audit?: string;
  readonly history_retention_seconds: number | null;
  readonly history_retention_bytes?: number | null;
  readonly history_retention_commits: number | null;
  /** Absent in responses of servers without index support. */
  readonly indexes?: readonly string[];
  readonly indexes_building?: readonly string[] | null;
  readonly search?: SearchSettings;
  readonly group_id: number;
  /** Absent in responses of version 0.1. */
  readonly moving_to_group_id?: number | null;
  readonly state: string;
  readonly waiting_for_disk?: readonly DiskShortage[];
  readonly unreachable?: boolean;
  readonly under_replicated: boolean;
}

function explainNamespaces(namespaces: readonly Namespace[], withDefaults: readonly string[] = []): string {
  if (namespaces.length + withDefaults.length === 0) return 'No namespace has settings or objects.\n';
  const rows = namespaces.map((one) => [
    one.ns,
    `${regionsOf(one)?.join(',') ?? 'any'}${one.home_region ? ` (home ${one.home_region})` : ''}`,
    `${one.replicas}${one.under_replicated ? ' (too few nodes)' : ''}`,
    Object.entries(one.read_replicas)
      .map(([region, count]) => `${region}=${count}`)
      .join() || '-',
    String(one.group_id),
    stateOf(one),
    limitsOf(one) || '-',
    indexesOf(one) || '-',
  ]);
  const byName = new Map(namespaces.map((one) => [one.ns, one]));
  const text = table([
    ['NAMESPACE', 'REGIONS', 'REPLICAS', 'READERS', 'GROUP', 'STATE', 'LIMITS', 'INDEXES'],
    ...rows,
    ...withDefaults.map((ns) => inheritedRow(ns, byName)),
  ]);
  return text + diskWaitLines(namespaces.flatMap((namespace) => namespace.waiting_for_disk ?? []));
}

const regionsOf = (one: Namespace): readonly string[] | null => (one.effective ?? one).regions;

/** A namespace without settings has those of the longest pattern that matches it. */
function inheritedRow(ns: string, byName: ReadonlyMap<string, Namespace>): string[] {
  let pattern: Namespace | undefined;
  for (let length = ns.length; length >= 0 && !pattern; length--)
    pattern = byName.get(`${ns.slice(0, length)}*`);
  if (!pattern) return [ns, 'any', 'default', '-', '-', 'active', '-', '-'];
  const inherited = `as ${pattern.ns}`;
  return [ns, regionsOf(pattern)?.join(',') ?? 'any', inherited, '-', '-', pattern.state, inherited, '-'];
}

function stateOf({ state, moving_to_group_id: target, unreachable }: Namespace): string {
  const text = state === 'moving' && target ? `moving to ${target}` : state;
  return unreachable ? `${text} (unreachable)` : text;
}

function indexesOf({ indexes = [], indexes_building: building, search = {} }: Namespace): string {
  return [
    ...indexes.map((path) => `${path}${building?.includes(path) === true ? ' (building)' : ''}`),
    ...(search.text ?? []).map((path) => `${path} (text)`),
    ...(search.vector ? [`${search.vector.path} (vector)`] : []),
  ].join();
}

function limitsOf(one: Namespace): string {
  const size = (bytes: number | null = null): string | null =>
    bytes === null ? null : describeBytes(bytes).replace(' ', '');
  const seconds = one.history_retention_seconds;
  const limits = [
    ['qps', one.max_qps],
    ['running', one.max_running ?? null],
    ['bytes', size(one.max_bytes)],
    ...Object.entries(one.quota ?? {}).map(
      ([resource, limit]) => [`quota-${resource}`, resource === 'bytes' ? size(limit) : limit] as const,
    ),
    ['audit', one.audit ?? null],
    ['reads', one.reads ?? null],
    ['runs', one.runs ?? null],
    ['history', seconds === null ? null : describeSeconds(seconds).replaceAll(' ', '')],
    ['history-bytes', size(one.history_retention_bytes)],
    ['commits', one.history_retention_commits],
  ] as const;
  return limits
    .filter(([, value]) => value !== null)
    .map(([name, value]) => `${name}=${value}`)
    .join();
}
