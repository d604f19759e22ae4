import { Module, type OnApplicationShutdown } from '@nestjs/common';
import { SERVER_CONFIG, type ServerConfig } from '../config';
import { LOGGER, type Logger } from '../logging';
import { ServerMetrics } from '../metrics';
import { Lifecycle } from '../process/lifecycle';
import { Shards } from '../shards/shards';
import { Storage, whenDiskHasSpace } from './storage';

/** Owns the data folder, from locking it until the process no longer uses it. */
@Module({
  providers: [
    {
      provide: Storage,
      inject: [SERVER_CONFIG, ServerMetrics, LOGGER, Lifecycle, Shards],
      useFactory: (
        config: ServerConfig,
        { engine }: ServerMetrics,
        logger: Logger,
        lifecycle: Lifecycle,
        shards: Shards,
      ) => {
        const context = { config, metrics: engine, logger, lifecycle, shards };
        return whenDiskHasSpace(context, () => Storage.open(context));
      },
    },
  ],
  exports: [Storage],
})
export class StorageModule implements OnApplicationShutdown {
  constructor(private readonly storage: Storage) {}

  /** Runs after the replication module has stopped the node. */
  onApplicationShutdown(): Promise<void> {
    return this.storage.close();
  }
}
