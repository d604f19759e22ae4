import { Module } from '@nestjs/common';
import { WritesModule } from '../writes/writes.module';
import { DeletionsController } from './deletions.controller';
import { DeletionsService } from './deletions.service';

@Module({ imports: [WritesModule], controllers: [DeletionsController], providers: [DeletionsService] })
export class DeletionsModule {}
