import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { RolesController } from './roles.controller';

@Module({ imports: [AuthModule], controllers: [RolesController] })
export class RolesModule {}
