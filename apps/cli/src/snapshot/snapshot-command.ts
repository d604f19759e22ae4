import { rm } from 'node:fs/promises';
import path from 'node:path';
import { Command } from 'commander';
import { ConnectionError, type Problem } from '#client';
import { META_GROUP } from '#contracts';
import type { SnapshotPart, SnapshotRecord } from '#replication';
import type { Archive } from '#snapshots';
import type { RequestOverrides } from '../client/connection';
import { AdminClient, type ClientOptions } from '../cluster/admin-client';
import { checkParts, storedPart, withoutCorruptParts } from '../data/check-parts';
import { expectStopped, snapshotIn, snapshotsIn, exists, foldersIn } from '../data/data-folder';
import { withArchive, withLock } from '../data/folder-changes';
import { expectComplete, gapsText } from '../data/incomplete';
import { SnapshotDeleted, withNewestRevision } from '../data/newest-revision';
import { oneLine } from '../printable';
import { CommandFailure, type Terminal } from '../terminal';

interface FolderOptions {
  readonly dataDir: string;
}

interface OneOptions extends FolderOptions {
  readonly snapshotId: string;
}

interface ExportOptions extends OneOptions {
  readonly to: string;
  readonly allowIncomplete?: true;
}

const CREATE_HELP = `
Every node of the cluster takes the snapshot at the same log index. Waits as long as the snapshot makes progress, and
prints its id. If a group is unavailable, the nodes store an incomplete snapshot; the command names it, and exits with 1.
Any node can handle the request: --endpoint, AGENTSTATE_ENDPOINT, or http://127.0.0.1:8080. Outside dev mode the command
needs a token with ADMIN on admin://global: --token or AGENTSTATE_TOKEN.

Examples:
  $ agentstate snapshot create
  $ agentstate snapshot create --endpoint http://10.0.0.2:8080
`;
const DELETE_HELP = `
Deletes the snapshot on every node of a running cluster. If no other complete snapshot or current backup could replace it,
the command needs --yes. If a node is down, the others delete the snapshot, and the command names that node and exits with 1;
repeat it when the node is back. The connection and the token are those of snapshot create.

Examples:
  $ agentstate snapshot delete snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z
`;
const LIST_HELP = `
Examples:
  $ agentstate snapshot list --data-dir ./data
`;
const VERIFY_HELP = `
Reads every file and verifies all checksums and digests. The node may be running. With --snapshot-id, an incomplete
snapshot is an error too.

Examples:
  $ agentstate snapshot verify --data-dir ./data
  $ agentstate snapshot verify --data-dir ./data --snapshot-id snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z
`;
const EXPORT_HELP = `
Writes the snapshot to a single file and verifies it first. The node may be running.

Examples:
  $ agentstate snapshot export --data-dir ./data --snapshot-id snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z --to backup.snapshot
`;
const IMPORT_HELP = `
Verifies the file before adding the snapshot. The node must be stopped. The data folder is created if it does not exist.

Examples:
  $ agentstate snapshot import --data-dir ./data --from backup.snapshot
  $ agentstate restore --data-dir ./data --snapshot-id snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z
`;
/** In effect no limit: a node sends line breaks while it writes, and `fetch` itself fails after 300 s of silence. */
const CREATE_TIMEOUT_MS = 7 * 86_400_000;
/** The response to a retry would not name the nodes that the first attempt has reached. */
const DELETE_SETTINGS: RequestOverrides = { retry: { maxRetries: 0 }, timeoutMs: 120_000 };

export function snapshotCommand(terminal: Terminal): Command {
  return new Command('snapshot')
    .description('create, list, verify, export, import and delete named snapshots')
    .addCommand(createCommand(terminal))
    .addCommand(listCommand(terminal))
    .addCommand(verifyCommand(terminal))
    .addCommand(exportCommand(terminal))
    .addCommand(importCommand(terminal))
    .addCommand(deleteCommand(terminal));
}

function createCommand(terminal: Terminal): Command {
  return online('create', CREATE_HELP)
    .description('create a snapshot of a running cluster')
    .action(async (options: ClientOptions) => {
      terminal.out(`${await createSnapshot(new AdminClient(options, terminal))}\n`);
    });
}

async function createSnapshot(client: AdminClient): Promise<string> {
  let begun: Promise<string> | undefined;
  const observed: typeof fetch = async (...request) => {
    const response = await fetch(...request);
    if (response.status === 200) begun = textUntilCut(response.clone());
    return response;
  };
  try {
    const overrides = { timeoutMs: CREATE_TIMEOUT_MS, fetch: observed };
    const response = await client.send('POST', '/admin/snapshot?digests=false', undefined, overrides);
    return (response as { readonly snapshot_id: string }).snapshot_id;
  } catch (error) {
    if (begun === undefined || !((error as Error).cause instanceof ConnectionError)) throw error;
    throw new CommandFailure(
      reasonOfCut(await begun) ??
        "the connection ended before the snapshot was complete. If the snapshot has failed, the node's log has the reason.",
    );
  }
}

async function textUntilCut({ body }: Response): Promise<string> {
  const chunks: Uint8Array[] = [];
  await body
    ?.pipeTo(new WritableStream({ write: (chunk: Uint8Array) => void chunks.push(chunk) }))
    .catch(() => undefined);
  return Buffer.concat(chunks).toString();
}

/** A node that cuts a response first sends a line with the error. */
function reasonOfCut(text: string): string | undefined {
  try {
    const { error } = JSON.parse(text) as { readonly error: Problem };
    return `the node cut its response: ${oneLine(error.detail ?? '')} (${error.code})`;
  } catch {
    return undefined;
  }
}

function deleteCommand(terminal: Terminal): Command {
  return online('delete', DELETE_HELP)
    .description('delete a snapshot on all nodes of a running cluster')
    .argument('<id>', 'id of the snapshot')
    .option('--yes', 'delete it even if no other complete snapshot or current backup could replace it')
    .action(async (snapshotId: string, options: ClientOptions & { readonly yes?: true }) => {
      const route = `/admin/snapshots/${encodeURIComponent(snapshotId)}${options.yes ? '?confirm=true' : ''}`;
      const response = await new AdminClient(options, terminal).send(
        'DELETE',
        route,
        undefined,
        DELETE_SETTINGS,
      );
      const { nodes } = response as { readonly nodes: readonly string[] };
      terminal.out(`deleted ${oneLine(`${snapshotId} on ${nodes.join(', ')}`)}\n`);
    });
}

function listCommand(terminal: Terminal): Command {
  return offline('list', LIST_HELP)
    .description('list the snapshots in a data folder, oldest first')
    .action(async ({ dataDir }: FolderOptions) => {
      for (const record of await snapshotsIn(dataDir)) {
        const gaps = await gapsText(record);
        terminal.out(`${lineOf(record)}${gaps === undefined ? '' : `  INCOMPLETE: ${gaps}`}\n`);
      }
    });
}

function verifyCommand(terminal: Terminal): Command {
  return offline('verify', VERIFY_HELP)
    .description('verify all data of snapshots')
    .option('--snapshot-id <id>', 'only this snapshot (default: all)')
    .action(async ({ dataDir, snapshotId }: FolderOptions & Partial<OneOptions>) => {
      const all = snapshotId === undefined;
      const records = all ? await snapshotsIn(dataDir) : [await snapshotIn(dataDir, snapshotId)];
      let corrupt = 0;
      for (const record of records) {
        try {
          terminal.out(await withNewestRevision(dataDir, record, (current) => verdictOn(dataDir, current)));
        } catch (error) {
          if (error instanceof SnapshotDeleted) {
            if (all) continue;
            throw error;
          }
          corrupt++;
          terminal.out(`${record.snapshotId}: CORRUPT, ${(error as Error).message}\n`);
        }
      }
      if (corrupt > 0)
        throw new CommandFailure(
          `${corrupt} of ${records.length} snapshots are corrupt. Restore from another one.`,
        );
      if (!all && (await gapsText(records[0] as SnapshotRecord)) !== undefined)
        throw new CommandFailure('the snapshot is incomplete. Take another one when all groups work.');
    });
}

function exportCommand(terminal: Terminal): Command {
  return offline('export', EXPORT_HELP)
    .description('export a snapshot to a file')
    .requiredOption('--snapshot-id <id>', 'id of the snapshot')
    .requiredOption('--to <file>', 'file to create; must not exist yet')
    .option('--allow-incomplete', 'export even if groups are missing, or are from an earlier moment')
    .action(async ({ dataDir, snapshotId, to, allowIncomplete }: ExportOptions) => {
      await withNewestRevision(dataDir, await snapshotIn(dataDir, snapshotId), async (record) => {
        if (allowIncomplete !== true) await expectComplete(record);
        const checked = await checkParts(dataDir, withoutCorruptParts(record));
        terminal.out(`${to}: ${await exportTo(dataDir, checked.record, to)} bytes\n`);
        await warnOfGaps(record, terminal);
      });
    });
}

function importCommand(terminal: Terminal): Command {
  return offline('import', IMPORT_HELP)
    .description('import a snapshot file into a data folder')
    .requiredOption('--from <file>', 'file written by snapshot export')
    .action(async ({ dataDir, from }: FolderOptions & { readonly from: string }) => {
      if (await exists(dataDir)) await expectStopped(dataDir);
      const record = await importFrom(dataDir, from, terminal);
      terminal.out(`${record.snapshotId}\n`);
      await warnOfGaps(record, terminal);
    });
}

async function verdictOn(dataDir: string, record: SnapshotRecord): Promise<string> {
  const { rows } = await checkParts(dataDir, record);
  const gaps = await gapsText(record);
  const verdict = gaps === undefined ? 'ok' : `INCOMPLETE (${gaps})`;
  return `${record.snapshotId}: ${verdict}, ${rows} rows in ${record.parts.length} groups\n`;
}

async function warnOfGaps(record: SnapshotRecord, terminal: Terminal): Promise<void> {
  const gaps = await gapsText(record);
  if (gaps !== undefined) terminal.err(`the snapshot ${record.snapshotId} is incomplete: ${gaps}\n`);
}

function online(name: string, help: string): Command {
  return new Command(name)
    .option('--endpoint <url>', 'URL of a node (default: AGENTSTATE_ENDPOINT, or http://127.0.0.1:8080)')
    .option(
      '--token <token>',
      'capability token (default: AGENTSTATE_TOKEN, which is safer: other users can see command lines)',
    )
    .addHelpText('after', help);
}

function offline(name: string, help: string): Command {
  return new Command(name)
    .requiredOption('--data-dir <folder>', "the node's DATA_DIR")
    .addHelpText('after', help);
}

function lineOf({ snapshotId, createdMs, parts }: SnapshotRecord): string {
  const data = parts.filter(({ group }) => group !== META_GROUP);
  const position = Math.max(0, ...data.map(({ commitSeq }) => commitSeq));
  const bytes = parts.reduce((sum, part) => sum + part.bytes, 0);
  return `${snapshotId}  ${new Date(createdMs).toISOString()}  position ${position}  ${bytes} bytes`;
}

/** Exports a snapshot to a new file and returns its size. Removes the file if the export fails. */
async function exportTo(dataDir: string, record: SnapshotRecord, file: string): Promise<number> {
  const { exportSnapshot, partAsFile } = await import('#snapshots');
  const { nodeDisk } = await import('#wal');
  if (await exists(file)) throw new CommandFailure(`${file} already exists. Choose another file.`);
  const to = { folder: path.dirname(path.resolve(file)), name: path.basename(file) };
  if (!(await exists(to.folder)))
    throw new CommandFailure(`the folder ${to.folder} does not exist. Create it first.`);
  async function* fileOf(part: SnapshotPart): AsyncGenerator<Uint8Array> {
    yield* partAsFile(await storedPart(dataDir, record, part));
  }
  try {
    return await exportSnapshot(nodeDisk, fileOf, record, to);
  } catch (error) {
    await rm(file, { force: true });
    throw error;
  }
}

/** Adds an exported snapshot to a data folder after verifying all of it. */
async function importFrom(dataDir: string, file: string, terminal: Terminal): Promise<SnapshotRecord> {
  const { partName, readExported } = await import('#snapshots');
  const { nodeDisk } = await import('#wal');
  if (!(await exists(file))) throw new CommandFailure(`the file ${file} does not exist. Check --from.`);
  const exported = readExported(nodeDisk, file);
  const { record } = exported;
  const { snapshots: dir } = foldersIn(dataDir);
  const add = async (archive: Archive): Promise<SnapshotRecord> => {
    if (archive.records().some(({ snapshotId }) => snapshotId === record.snapshotId)) {
      throw new CommandFailure(`the snapshot ${record.snapshotId} already exists in ${dir}`);
    }
    for (const part of record.parts)
      await exported.extract(
        nodeDisk,
        part,
        `${dir}/${partName(record.snapshotId, part.group, part.revision)}.tmp`,
      );
    await checkParts(dataDir, record, undefined, true);
    await archive.publish(record);
    return record;
  };
  return withLock(dataDir, terminal, () => withArchive(dataDir, record.snapshotId, add)).finally(() =>
    exported.close(),
  );
}
