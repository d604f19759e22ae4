import { Global, Inject, Module, type OnModuleDestroy } from '@nestjs/common';
import type { Engine } from '#replication';
import { Storage, StorageModule, whenDiskHasSpace } from '../storage';
import { Tracing } from '../telemetry/tracing';
import { BackupLink } from './backup-link';
import { DerivedLink } from './derived-link';
import { startNode } from './start-node';

/** Injection token of the running `Engine`. */
export const ENGINE = Symbol('Engine');

/** Owns the node: its links to peers and NATS, and its replicas over the data of the {@link StorageModule}. */
@Global()
@Module({
  imports: [StorageModule],
  providers: [
    BackupLink,
    DerivedLink,
    {
      provide: ENGINE,
      inject: [Storage, BackupLink, DerivedLink, { token: Tracing, optional: true }],
      useFactory: async (storage: Storage, link: BackupLink, derived: DerivedLink, tracing?: Tracing) => {
        const { backupTargets, region } = storage.context.config;
        const backups = backupTargets.has(region) ? link : undefined;
        const context = { ...storage.context, storage, tracing, backups, derived };
        try {
          return await whenDiskHasSpace(context, () => startNode(context));
        } catch (error) {
          // Nest calls no shutdown hooks if the application could not be created.
          await storage.close();
          throw error;
        }
      },
    },
  ],
  exports: [ENGINE, BackupLink, DerivedLink],
})
export class ReplicationModule implements OnModuleDestroy {
  constructor(@Inject(ENGINE) private readonly engine: Engine) {}

  onModuleDestroy(): Promise<void> {
    return this.engine.stop();
  }
}
