import { type DynamicModule, Global, Module } from '@nestjs/common';
import { Resharding } from './resharding';
import { Shards } from '../shards/shards';
import { WholeNode } from './whole-node';

@Global()
@Module({})
export class ShardsModule {
  static register(shards: Shards): DynamicModule {
    return {
      module: ShardsModule,
      providers: [{ provide: Shards, useValue: shards }, Resharding, WholeNode],
      exports: [Shards, Resharding, WholeNode],
    };
  }
}
