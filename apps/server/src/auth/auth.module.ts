import { Inject, Module, type OnApplicationBootstrap, type OnApplicationShutdown } from '@nestjs/common';
import type { Engine, NamespaceSettings } from '#replication';
import {
  type CapabilityKey,
  ENVIRONMENT,
  FileWatch,
  SERVER_CONFIG,
  type ServerConfig,
  capabilityKeyFiles,
  readCapabilityKeys,
} from '../config';
import { LOGGER, type Logger } from '../logging';
import { ServerMetrics } from '../metrics';
import { ENGINE } from '../replication';
import { AccessStore } from './access-store';
import { Authenticator } from './authenticator';
import { Authorizer } from './authorizer';

/** Owns the authorizer, and reloads the signing keys when their files change, so that keys rotate without a restart. */
@Module({
  providers: [
    {
      provide: AccessStore,
      inject: [ENGINE],
      useFactory: (engine: Engine) => new AccessStore(engine.access, engine.time),
    },
    Authenticator,
    {
      provide: Authorizer,
      inject: [SERVER_CONFIG, ServerMetrics, ENGINE, Authenticator],
      useFactory: (
        config: ServerConfig,
        metrics: ServerMetrics,
        engine: Engine,
        authenticator: Authenticator,
      ) => {
        const settingsOf = (ns: string): NamespaceSettings | undefined => engine.namespaces.settings(ns);
        const servingRegions = (ns: string) => engine.namespaces.servingRegions(ns);
        const authorizer = new Authorizer(config, metrics, settingsOf, servingRegions, authenticator);
        engine.access.onSettingsChange(() => authorizer.settingsChanged());
        return authorizer;
      },
    },
  ],
  exports: [AccessStore, Authorizer],
})
export class AuthModule implements OnApplicationBootstrap, OnApplicationShutdown {
  private readonly keyFiles: FileWatch;

  constructor(
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    @Inject(ENVIRONMENT) private readonly environment: NodeJS.ProcessEnv,
    @Inject(LOGGER) private readonly logger: Logger,
    private readonly authenticator: Authenticator,
  ) {
    this.keyFiles = new FileWatch(capabilityKeyFiles(environment));
  }

  onApplicationBootstrap(): void {
    this.warnOfSameKeys(this.config.capabilityKeys);
    this.keyFiles.start(() => this.reloadKeys());
  }

  onApplicationShutdown(): void {
    this.keyFiles.close();
  }

  private reloadKeys(): void {
    try {
      const keys = readCapabilityKeys(this.environment);
      this.authenticator.useKeys(keys);
      this.logger.info({ key_ids: keys.map(({ id }) => id) }, 'signing keys reloaded');
      this.warnOfSameKeys(keys);
    } catch (error) {
      const reason = (error as Error).message;
      this.logger.error({ reason }, 'cannot reload signing keys; keeping the current keys');
    }
  }

  /** Both keys are the same after the next key was promoted and until a new one is set. */
  private warnOfSameKeys([active, next]: readonly CapabilityKey[]): void {
    if (next === undefined || next.id !== active?.id) return;
    this.logger.warn(
      { key_id: next.id },
      'CAP_KEY_NEXT is the same key as CAP_KEY_ACTIVE; set CAP_KEY_NEXT and CAP_KEY_NEXT_ID to a new key',
    );
  }
}
