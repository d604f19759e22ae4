import { randomBytes } from 'node:crypto';
import { mkdir, open, readFile, readdir, rename } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { StateCorruption, type IdentityStore, type NodeIdentity } from '#replication';
import { FIRST_RELEASE, type Release, RELEASES } from './releases';

const FILE = 'node.json';
/** Replaces a corrupt or missing {@link FILE}. It leaves the data folder together with the states. */
const COPY = join('groups', FILE);
const INCARNATION_FILE = 'incarnation';
/**
 * The version of this file stands for the whole data folder, because every release reads it before any data. Raise it
 * with every change of the log, the commands or the rows: an earlier release would mistake them for corruption.
 * Each value needs an entry in {@link RELEASES}.
 */
const FORMAT = 9;
/** Format 1 had no checksum. */
const FORMAT_WITHOUT_CHECKSUM = 1;
/** Two releases have written this format. Only the later one creates {@link OWNER_FILE}, at every start. */
const FORMAT_OF_TWO_RELEASES = 2;

/** The files that make up an identity; the first one is decisive. */
export const IDENTITY_FILES = [FILE, INCARNATION_FILE] as const;

/** Folders whose content is only valid together with the identity. They may be separate volumes. */
const OWNED_FOLDERS = ['wal', 'groups'] as const;
const OWNER_FILE = 'owner';
const INCARNATION = /^[0-9a-f]{32}$/;

/** A later release has written the data folder. */
export class UnknownFolderFormat extends Error {
  constructor(file: string) {
    super(
      `${file} was written by a release later than ${RELEASES.get(FORMAT)?.name}. Use that release, or see "Go back to an earlier release" in docs/operations/upgrade.md.`,
    );
    this.name = 'UnknownFolderFormat';
  }
}

/** The folder of the log or of the states belongs to another node. */
export class ForeignFolder extends Error {
  constructor(readonly folder: string) {
    super(`the file ${OWNER_FILE} in ${folder} names another node; mount the volume of this node there`);
    this.name = 'ForeignFolder';
  }
}

/**
 * Stores the node's identity in `DATA_DIR/node.json`. The file is replaced atomically: written under another name,
 * synced, renamed, and the folder synced. A checksum (CRC-32 over the identity's JSON) detects changed bits, which
 * could turn the node into another one.
 */
export class IdentityFile implements IdentityStore {
  constructor(private readonly folder: string) {}

  /**
   * Returns the incarnation of this disk. The first call generates it at random and syncs it before returning, so that
   * a first start that was interrupted continues under the same incarnation.
   */
  async incarnation(): Promise<string> {
    const path = join(this.folder, INCARNATION_FILE);
    const existing = await readIfThere(path);
    if (existing !== undefined && INCARNATION.test(existing.trim())) return existing.trim();
    const generated = randomBytes(16).toString('hex');
    await this.replace(path, `${generated}\n`);
    return generated;
  }

  /** Rejects with `StateCorruption` or `UnknownFolderFormat`. */
  async load(): Promise<NodeIdentity | undefined> {
    return (await this.read())?.identity;
  }

  /** Returns the release that last wrote the folder. Changes nothing, needs no lock, and rejects like {@link load}. */
  async release(): Promise<Release | undefined> {
    const format = (await this.read())?.format;
    if (format === undefined) return undefined;
    if (format === FORMAT_OF_TWO_RELEASES && !(await readIfThere(join(this.folder, 'wal', OWNER_FILE))))
      return FIRST_RELEASE;
    const release = RELEASES.get(format);
    if (release === undefined) throw new StateCorruption(join(this.folder, FILE), 'invalid content');
    return release;
  }

  async save(identity: NodeIdentity): Promise<void> {
    await this.replace(join(this.folder, FILE), textOf(identity));
    await this.saveCopy(identity);
  }

  /**
   * Replaces a corrupt or missing identity by its copy, and returns whether it did. A copy of another node is never
   * used, because the log then has another owner.
   */
  async repair(): Promise<boolean> {
    if ((await this.read().catch(unlessCorrupt)) !== undefined) return false;
    const copy = (await this.read(COPY).catch(unlessCorrupt))?.identity;
    const owner = await readIfThere(join(this.folder, 'wal', OWNER_FILE));
    if (copy === undefined || owner?.trim() !== copy.incarnation) return false;
    await this.replace(join(this.folder, INCARNATION_FILE), `${copy.incarnation}\n`);
    await this.save(copy);
    return true;
  }

  /** Only a folder that this node has claimed gets the copy. */
  private async saveCopy(identity: NodeIdentity): Promise<void> {
    const owner = await readIfThere(join(this.folder, dirname(COPY), OWNER_FILE));
    const [path, text] = [join(this.folder, COPY), textOf(identity)];
    if (owner?.trim() === identity.incarnation && (await readIfThere(path)) !== text)
      await this.replace(path, text);
  }

  /** Rejects with `UnknownFolderFormat` if a later release has used the folder. Changes nothing. */
  async refuseNewerFormat(): Promise<void> {
    await this.read().catch((error: unknown) => {
      if (error instanceof UnknownFolderFormat) throw error;
    });
  }

  /** Makes earlier releases refuse the folder. Returns whether they could open it until now. */
  async upgradeFormat(): Promise<boolean> {
    const stored = await this.read();
    if (stored === undefined || stored.format === FORMAT) return false;
    await this.save(stored.identity);
    return true;
  }

  private async read(
    name = FILE,
  ): Promise<{ readonly format: number; readonly identity: NodeIdentity } | undefined> {
    const path = join(this.folder, name);
    const text = await readIfThere(path);
    if (text === undefined) return undefined;
    const { format, checksum, ...identity } = parse(path, text);
    if (format === FORMAT_WITHOUT_CHECKSUM && checksum === undefined) return { format, identity };
    if (format > FORMAT) throw new UnknownFolderFormat(path);
    if (checksum !== checksumOf(identity)) throw new StateCorruption(path, 'checksum mismatch');
    return { format, identity };
  }

  /** Whether a node has stored anything in the folder, even if its identity is missing. */
  async isUsed(): Promise<boolean> {
    for (const name of OWNED_FOLDERS) {
      const names = await readdir(join(this.folder, name)).catch(() => []);
      if (names.some((one) => one === OWNER_FILE || /^\d+(\.wal)?$/.test(one))) return true;
    }
    return false;
  }

  /**
   * Marks the folders of the log and the states with this incarnation. Rejects with {@link ForeignFolder} before any
   * change if they belong to another one. Folders of earlier versions have no mark, and a corrupt one is replaced.
   */
  async claimFolders(identity: NodeIdentity): Promise<void> {
    const { incarnation } = identity;
    const marks = OWNED_FOLDERS.map((name) => join(this.folder, name, OWNER_FILE));
    const owners = await Promise.all(marks.map(readIfThere));
    for (const [at, mark] of marks.entries()) {
      if (isOtherIncarnation(owners[at]?.trim() ?? '', incarnation)) throw new ForeignFolder(dirname(mark));
    }
    for (const [at, mark] of marks.entries()) {
      if (owners[at] === `${incarnation}\n`) continue;
      await mkdir(dirname(mark), { recursive: true });
      await this.replace(mark, `${incarnation}\n`);
    }
    await this.saveCopy(identity);
  }

  private async replace(path: string, text: string): Promise<void> {
    const next = `${path}.next`;
    const file = await open(next, 'w', 0o600);
    try {
      await file.writeFile(text);
      await file.sync();
    } finally {
      await file.close();
    }
    await rename(next, path);
    const folder = await open(dirname(path), 'r');
    try {
      await folder.sync();
    } finally {
      await folder.close();
    }
  }
}

/** Two random incarnations differ in almost all digits, and a flipped bit changes only one. */
function isOtherIncarnation(text: string, incarnation: string): boolean {
  return INCARNATION.test(text) && [...text].filter((digit, at) => digit !== incarnation[at]).length > 1;
}

function unlessCorrupt(error: unknown): undefined {
  if (error instanceof StateCorruption) return undefined;
  throw error;
}

function textOf(identity: NodeIdentity): string {
  return `${JSON.stringify({ format: FORMAT, checksum: checksumOf(identity), ...identity }, undefined, 2)}\n`;
}

async function readIfThere(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

interface IdentityRecord extends NodeIdentity {
  readonly format: number;
  readonly checksum?: string;
}

function parse(path: string, text: string): IdentityRecord {
  try {
    const record: unknown = JSON.parse(text);
    if (typeof record === 'object' && record !== null && 'format' in record) return record as IdentityRecord;
  } catch {
    // Reported below.
  }
  throw new StateCorruption(path, 'invalid content');
}

const checksumOf = (identity: NodeIdentity): string =>
  crc32(JSON.stringify(identity)).toString(16).padStart(8, '0');
