import { type Command, StateError } from '#contracts';
import { TenantCaller } from '../tenants/tenant-caller';
import { doneOf } from '../trunk';

type KeyedCommand = Extract<Command, { kind: 'write' | 'runs' }>;

export class WakeCaller extends TenantCaller {
  /** Applies a command once, as soon as the quota allows it. Returns its commit position. */
  async commit(key: string, command: KeyedCommand): Promise<number> {
    const keyed = { ...command, idempotency: { key, fingerprint: key } };
    for (;;) {
      const { last } = await this.repeat(key, (engine, limit) => engine.write(keyed, limit).then(doneOf));
      if (!(last instanceof StateError)) return last.commitSeq;
      if (last.code !== 'quota_exceeded') throw last;
      await this.pause(100);
    }
  }
}
