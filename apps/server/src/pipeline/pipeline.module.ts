import { Module } from '@nestjs/common';
import { AuthModule } from '../auth';
import { AuditLog } from './audit-log';
import { Pipeline } from './pipeline';

@Module({ imports: [AuthModule], providers: [AuditLog, Pipeline], exports: [Pipeline] })
export class PipelineModule {}
