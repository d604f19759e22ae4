import assert from 'node:assert/strict';
import { cpSync, existsSync, readdirSync, rmSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { seededRandom } from '#testkit';
import type { Scratch } from '../../../tools/launcher/scratch';
import { AGENTSTATE, type ServerProcess } from '../../../tools/launcher/server-process';
import { agentstate } from '../agentstate';
import { request } from '../repeated-request';
import { atMoment, backedUp, moment, outputOf, parseDump } from './backups';
import { admin, takeSnapshot } from './snapshots';
import { DAMAGE_KINDS, damage, filesBelow, type Damage } from './target-damage';

export interface MistreatmentOptions {
  readonly seed: number;
  readonly scratch: Scratch;
  /** The location of the target, and the folder that has its objects as files. */
  readonly from: string;
  readonly folder: string;
  readonly environment?: Readonly<Record<string, string>>;
  readonly program?: string;
}

/** A data folder, the history that it uploads to, and the ids of all writes that it has acknowledged. */
interface Lineage {
  readonly dataDir: string;
  history: string;
  readonly writes: string[];
}

const DIVERGED = /"alarm":"backup_diverged"[^\n]*?"history":"([^"]+)"/;

/**
 * Mistreats the backup of a real node in a random order, and restores it after each step. A restore must fail, or equal the
 * acknowledged writes of the history that it names. With --allow-incomplete, a prefix of them is enough. Whenever the node reports
 * its writes as backed up, the restore must succeed.
 */
export class MistreatedBackup {
  private readonly below: (n: number) => number;
  private readonly steps: string[] = [];
  /** The writes of each history that the target has, by `<cluster> <history>`. */
  private readonly histories = new Map<string, readonly string[]>();
  private moments: { readonly timeMs: number; readonly writes: readonly string[] }[] = [];
  private strays: string[] = [];
  private writeCount = 0;

  private constructor(
    private readonly options: MistreatmentOptions,
    private production: Lineage,
  ) {
    this.below = seededRandom(options.seed);
  }

  /** Takes each kind of step once. A violation rejects with an `AssertionError` that lists the steps. */
  static async run(options: MistreatmentOptions): Promise<void> {
    const test = new MistreatedBackup(options, {
      dataDir: await options.scratch.folder(),
      history: '1',
      writes: [],
    });
    const steps = [
      () => test.putBack(),
      () => test.startSecondCluster(),
      () => test.damageWhileRunning(),
      () => test.damageAtRest(),
      () => test.damageAtRest(),
    ];
    try {
      await test.serve(test.production);
      while (steps.length > 0) await steps.splice(test.below(steps.length), 1)[0]?.();
      await test.restoreEarlier();
    } catch (error) {
      if (error instanceof Error) error.message += `\nseed ${options.seed}:\n${test.steps.join('\n')}`;
      throw error;
    }
  }

  private async putBack(): Promise<void> {
    const { dataDir, history, writes } = this.production;
    const copy = { dataDir: await this.options.scratch.folder(), history, writes: [...writes] };
    cpSync(dataDir, copy.dataDir, { recursive: true });
    await this.serve(this.production);
    this.steps.push('put back an old folder');
    this.production = copy;
    await this.serve(copy);
    await this.expectRestore([], { of: copy, mustSucceed: true });
  }

  private async startSecondCluster(): Promise<void> {
    const second = { dataDir: await this.options.scratch.folder(), history: '1', writes: [] as string[] };
    this.steps.push('start a second cluster');
    if (this.below(2) === 0) {
      await this.command(['restore', '--data-dir', second.dataDir, '--from', this.options.from]);
      second.writes.push(...this.production.writes);
    }
    await this.serve(second);
    await this.expectRestore([], { of: second, mustSucceed: true });
    await this.serve(this.production);
  }

  private async damageWhileRunning(): Promise<void> {
    const { folder } = this.options;
    await this.serve(this.production, async (server) => {
      if (this.below(4) > 0) {
        for (const kind of DAMAGE_KINDS) await this.damageOne(kind);
      } else {
        this.steps.push('empty the target');
        for (const name of readdirSync(folder))
          rmSync(path.join(folder, name), { recursive: true, force: true, maxRetries: 5 });
        this.histories.clear();
        this.moments = [];
        this.strays = [];
      }
      // A round that has begun before the damage may not have seen it.
      await backedUp([server.url]);
    });
    await this.expectRestore([], { of: this.production, mustSucceed: true });
  }

  private async damageAtRest(): Promise<void> {
    await this.serve(this.production);
    for (const kind of DAMAGE_KINDS) {
      const { undo, key } = await this.damageOne(kind);
      // No single stray file or checkpoint is needed.
      const mustSucceed = kind === 'add' || !key.includes('/group-');
      if (!(await this.expectRestore([], { of: this.production, mustSucceed })))
        await this.expectRestore(['--allow-incomplete'], { of: this.production, mayBePrefix: true });
      if (kind !== 'add') undo();
    }
  }

  private async restoreEarlier(): Promise<void> {
    for (const [name, writes] of this.histories) {
      const [cluster = '', history = ''] = name.split(' ');
      assert.deepEqual(
        await this.restore(['--from', this.options.from, '--cluster', cluster, '--history', history]),
        { name, writes },
      );
    }
    for (const { timeMs, writes } of this.moments.filter(() => this.below(3) === 0)) {
      const restored = await this.restore(atMoment(this.options.from, timeMs));
      if (restored) assert.deepEqual(restored.writes, writes);
    }
    for (const key of this.strays)
      assert.ok(existsSync(path.join(this.options.folder, key)), `${key} was deleted`);
  }

  /** Chooses among the files of the production's history, and prefers the newest ones of its data. */
  private async damageOne(kind: Damage['kind']): Promise<Damage> {
    const { folder } = this.options;
    const { history } = this.production;
    const cluster = await clusterIn(this.production.dataDir);
    const root = history === '1' ? `${cluster}/` : `${cluster}/history-${history}/`;
    const keys = filesBelow(folder).filter(
      (key) =>
        key.startsWith(root) &&
        !/history-|histories|\.tmp$/.test(key.slice(root.length)) &&
        !this.strays.includes(key),
    );
    const newest = keys.filter((key) => key.includes('/group-1/log/')).slice(-3);
    const choice = this.below(2) === 0 && newest.length > 0 ? newest : keys;
    const done = damage(folder, kind, choice[this.below(choice.length)] ?? '', this.below);
    this.steps.push(`${kind} ${done.key}`);
    if (kind === 'add') this.strays.push(done.key);
    return done;
  }

  /** Starts a node, lets it write and upload twice, and stops it. */
  private async serve(lineage: Lineage, between?: (server: ServerProcess) => Promise<void>): Promise<void> {
    const { scratch, from, environment, program = AGENTSTATE } = this.options;
    const settings = { BACKUP_INTERVAL: '1', BACKUP_TARGETS: `local=${from}`, WAL_SEGMENT_BYTES: '1MiB' };
    const server = await scratch.start({
      dataDir: lineage.dataDir,
      command: [program],
      environment: { ...environment, ...settings },
    });
    await this.write(server, lineage);
    await backedUp([server.url]);
    if (this.below(4) === 0) {
      this.steps.push('trim the log');
      await admin(server.url, 'POST', `trim-wal?snapshot_id=${(await takeSnapshot(server.url)).snapshot_id}`);
    }
    await between?.(server);
    await this.write(server, lineage);
    this.moments.push({ timeMs: await moment(), writes: [...lineage.writes] });
    await backedUp([server.url]);
    await (this.below(2) === 0 ? server.kill() : server.stop());
    lineage.history = DIVERGED.exec(server.output)?.[1] ?? lineage.history;
    this.histories.set(await nameOf(lineage), [...lineage.writes]);
    this.steps.push(`${await nameOf(lineage)} has ${lineage.writes.length} writes`);
  }

  private async write({ url }: ServerProcess, { writes }: Lineage): Promise<void> {
    for (let count = 1 + this.below(5); count > 0; count--) {
      const id = String(this.writeCount++).padStart(4, '0');
      await request(url, 'PUT', `v1/shop/objects/${id}`, { body: id });
      writes.push(id);
    }
  }

  /** Resolves with whether the restore has succeeded. */
  private async expectRestore(
    options: readonly string[],
    expected: { readonly of: Lineage; readonly mustSucceed?: boolean; readonly mayBePrefix?: boolean },
  ): Promise<boolean> {
    const restored = await this.restore(['--from', this.options.from, ...options]);
    assert.ok(restored !== undefined || expected.mustSucceed !== true, 'the restore has failed');
    if (restored === undefined) return false;
    const writes = expected.of.writes.slice(0, expected.mayBePrefix ? restored.writes.length : undefined);
    assert.deepEqual(restored, { name: await nameOf(expected.of), writes });
    return true;
  }

  /** Resolves with `undefined` if the command exits with an error. */
  private async restore(
    options: readonly string[],
  ): Promise<{ name: string; writes: readonly string[] } | undefined> {
    const dataDir = await this.options.scratch.folder();
    const { code, out, err } = await agentstate(['restore', '--data-dir', dataDir, ...options], this.options);
    this.steps.push(`restore ${options.slice(2).join(' ')}: exit code ${code} ${err.split('\n')[0]}`);
    assert.ok(code === 0 || code === 1, err);
    if (code === 1) return undefined;
    const [, cluster, history] = /^from cluster (\w+), history (\S+)$/m.exec(out) ?? [];
    const objects = parseDump(await this.command(['admin', 'dump', '--data-dir', dataDir]));
    return { name: `${cluster} ${history}`, writes: objects.map(({ id }) => id) };
  }

  private command(args: readonly string[]): Promise<string> {
    return outputOf(args, this.options);
  }
}

async function clusterIn(dataDir: string): Promise<string> {
  return (JSON.parse(await readFile(path.join(dataDir, 'node.json'), 'utf8')) as { clusterId: string })
    .clusterId;
}

const nameOf = async ({ dataDir, history }: Lineage): Promise<string> =>
  `${await clusterIn(dataDir)} ${history}`;
