import { Module } from '@nestjs/common';
import { Resharding } from './resharding';
import { WholeNode } from './whole-node';

@Module({ providers: [Resharding, WholeNode], exports: [Resharding, WholeNode] })
export class WholeNodeModule {}
