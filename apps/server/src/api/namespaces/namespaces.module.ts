import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { NamespaceListController } from './namespace-list.controller';

@Module({ imports: [AuthModule], controllers: [NamespaceListController] })
export class NamespacesModule {}
